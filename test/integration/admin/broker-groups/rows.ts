/* What each command and HTTP route must report about the data of `seed.ts`. Rows run in order. */

/**
 * What a request does while broker-b is down:
 * - `fails`: it fails, and names broker-b.
 * - `partial`: it names broker-b in an incomplete result. A command also fails.
 * - `waits`: it names broker-b, and fails when it is interrupted.
 * - `deferred`: it changes shared metadata, and warns that broker-b gets the change later.
 * - `same`: its complete result does not depend on broker-b.
 * - a pattern: it succeeds with this result, such as a status that shows broker-b as down.
 */
type WhileDown = 'fails' | 'partial' | 'waits' | 'deferred' | 'same' | RegExp;

interface RowOptions {
  /** The exit code or HTTP status with both broker groups running. Default: 0 or 200. */
  readonly status?: number;
  /** A command whose output shows the change. It runs at the end, with only broker-b running. */
  readonly effect?: readonly [command: string, output: RegExp];
  /** The command does not end by itself, so the test interrupts it at this output. */
  readonly stopAt?: RegExp;
}

/** The request is a command line, or `METHOD /path BODY`. The test replaces each `$NAME`. */
export type Row = readonly [request: string, complete: RegExp, down: WhileDown, more?: RowOptions];

/** The commands that send no request to an existing cluster. */
export const EXEMPT_COMMANDS: Readonly<Record<string, string>> = {
  dev: 'starts its own cluster',
  broker: 'is a server',
  namesrv: 'is a server',
  witness: 'is a server',
  console: 'is a server, whose routes have their own rows',
  completion: 'prints a script',
  init: 'writes local files',
  'init add': 'writes local files',
  'init replace': 'runs deploy.sh, and `raft replace`, which has its own row',
  'init renew': 'writes local files',
  'init witness': 'writes local files',
  'init secure': 'needs the files of an installed cluster',
  'migrate restore': 'does not connect to RaftMQ',
  'context set': 'uses a local file',
  'context use': 'uses a local file',
  'context list': 'uses a local file',
  'context delete': 'uses a local file',
  'config convert': 'uses a local file',
  'config keepalived': 'uses a local file',
  'backup list': 'reads a backup',
  'backup verify': 'reads a backup',
  detach: 'changes a local data directory',
  restore: 'writes a data directory from a backup',
};

/** Matches output that has the pattern twice: with `a` and with `b` in place of `#`. */
const both = (pattern: string): RegExp =>
  Object.assign(
    new RegExp(`^${['a', 'b'].map((x) => `(?=[^]*${pattern.replaceAll('#', x)})`).join('')}`),
    { brokerA: new RegExp(pattern.replaceAll('#', 'a')) },
  );
/** What a partial result must contain: the first half of {@link both}, or else any output. */
export const shareOfBrokerA = (complete: RegExp & { brokerA?: RegExp }): RegExp =>
  complete.brokerA ?? /./;
const shows = (command: string, output: RegExp): RowOptions => ({ effect: [command, output] });
const lacks = (command: string, text: string): RowOptions =>
  shows(`${command} --json`, new RegExp(`^\\{(?!.*${text})`));

const EFFECTS = {
  topicCreated: shows('topic describe new-topic', /broker-b/),
  topicChanged: shows('topic describe resized --json', /"queueId":2/),
  topicDeleted: lacks('topic list', 'old-topic'),
  retention: shows('topic retention orders --json', /"retentionMs":3600000/),
  groupCreated: shows('group list', /new-group/),
  groupChanged: shows('group describe billing --json', /"maxAttempts":7/),
  groupDeleted: lacks('group list', 'old-group'),
  set: shows('config list', /logLevel +cluster +all +debug/),
  unset: shows('config list', /retentionMs +default/),
  quotaSet: shows('quota list', /new-quota/),
  quotaDeleted: lacks('quota list', 'old-quota'),
  userCreated: shows('user list', /new-user/),
  userDisabled: shows('user describe alice --json', /"enabled":false/),
  userDeleted: lacks('user list', 'old-user'),
  granted: shows('acl list alice', /Topic:granted/),
  revoked: lacks('acl list alice', 'Topic:revoked'),
};

/** The request reaches broker-b, which refuses it because it has only one replica. */
const REFUSED = { status: 1 };
const MIRROR = '--from $BROKER --to $STANDBY_BROKER --topic orders';
const RELEASE =
  '--release mq --domain test --replicas 1 --cluster-secret-file $SECRET --broker-group broker-a';
/** Producers and consumers do not use the NameServer, and work with any running broker group. */
const TRAFFIC = '--endpoints $BROKER --count 4';
const BENCH = `${TRAFFIC} --json`;

// prettier-ignore
export const COMMAND_ROWS: readonly Row[] = [
  ['topic list', /only-on-b/, 'partial'],
  ['topic describe orders', both('broker-# +0 +0 +1'), 'partial'],
  ['topic describe only-on-b', /broker-b/, 'fails'],
  ['topic lite sessions', both('session-\\d+ +broker-#'), 'partial'],
  ['message get orders-a', /body-a/, 'partial'],
  ['message get orders-b', /body-b/, 'fails'],
  ['message search key', both('orders-#'), 'partial'],
  ['message query --topic orders --key key', both('orders-#'), 'partial'],
  ['message list --topic orders', both('orders-#'), 'partial'],
  ['message list --topic orders --tag tag', both('orders-#'), 'partial'],
  ['message tail --topic orders --count 2', both('orders-#'), 'waits'],
  ['message trace jobs-a', /DEAD_LETTERED/, 'partial'],
  ['message trace jobs-b', /DEAD_LETTERED/, 'fails'],
  ['message verify orders-b --group workers --json', /"consumed":true/, 'fails'],
  ['delayed list', both('reminders-#'), 'partial'],
  ['transaction list', both('payments-#'), 'partial'],
  ['transaction get payments-b', /broker group broker-b/, 'fails'],
  ['group list --filter billing --json', /"lag":2/, 'partial'],
  ['group describe billing', both('broker-# +orders'), 'partial'],
  ['consumer progress billing', /lag 2, in flight 2/, 'partial'],
  ['consumer in-flight billing', both('orders-#'), 'partial'],
  ['consumer stack --group workers --json', /"stack"/, 'same'],
  ['consumer stack --group old-group', /PRECONDITION_FAILED/, 'fails', { status: 1 }],
  ['consumer skip traffic', /no ordered queue of traffic has been blocked/, 'partial'],
  ['lane list', /LANE/, 'partial'],
  ['client list', both('client-#'), 'partial'],
  ['dlq counts', /workers +2 +2/, 'partial'],
  ['dlq counts --group workers', /jobs +2/, 'partial'],
  ['dlq list workers', both('jobs-#'), 'fails'],
  ['dlq list workers --broker-group broker-a', /jobs-a/, 'same'],
  ['doctor --json', /"brokerGroups":2,"replicas":2/, 'partial', { status: 3 }],
  ['debug bundle --output $DIR/bundle.tar.gz --json', /broker-a-0.*broker-b-0.*"missing":\[\]/, 'partial'],
  ['cluster list', both('broker-# +0 +leader'), /broker-b +0 +down/],
  ['cluster nodes', both('broker-# +0 +leader'), /broker-b +0 +down/],
  ['cluster upgrade status', both('broker-# +0 +\\d'), 'partial'],
  ['cluster upgrade finalize', /nothing to finalize/, 'fails'],
  ['raft status', both('broker-# .* leader'), /broker-b .* down/],
  ['raft elections', both('broker-# .* start'), 'partial'],
  ['raft may-stop broker-b 0', /may stop/, 'fails'],
  ['raft scrub', both('broker-# +0 .* intact'), 'partial'],
  ['raft scrub broker-b 0', /broker-b +0 .* intact/, 'fails'],
  ['config list --all', both('brokerGroup +\\w+ +(broker-#/0|all) +broker-#'), 'partial'],
  ['user list', /alice/, 'same'],
  ['user describe alice', /Topic:revoked/, 'same'],
  ['user whoami', /admin/, 'same'],
  ['user keys', both('broker-#/0'), 'partial'],
  ['acl list', /Topic:revoked/, 'same'],
  ['acl check alice --topic revoked --actions Pub --json', /"allowed":true/, 'same'],
  ['audit --kind refusal', both('intruder-#'), 'partial'],
  ['audit refusals', both('intruder-#'), 'partial', { status: 3 }],
  ['quota list topic limited --json', /"refused":2/, 'partial'],
  ['export', /only-on-b/, 'fails'],

  // With Apache RocketMQ, these steps run in test/conformance/live-migration.
  ['migrate plan --from $STANDBY_NAMESRV', /is a NameServer of RaftMQ/, 'fails', { status: 1 }],
  ['migrate join --from $STANDBY_NAMESRV --yes', /is a NameServer of RaftMQ/, 'fails', { status: 1 }],
  ...['switch --all', 'status', 'rollback --all', 'finish'].map((step): Row => [`migrate ${step}`, /not part of a migration/, 'fails', { status: 1 }]),
  ['migrate copy --from $NAMESRV --to $STANDBY_NAMESRV $ONLY_JOBS --except TRANS_CHECK_MAX_TIME_TOPIC --until-safe', /copied 2, lag 0/, 'waits', { stopAt: /lag 0/, status: 1 }],
  [`mirror ${MIRROR} --until-caught-up --interval 1s`, /copied 2, lag 0/, 'waits'],
  [`mirror verify ${MIRROR}`, /2 messages/, 'fails'],
  ['backup --to $DIR/backup', both('broker-#: complete'), 'partial'],
  ['restore topic orders --from $DIR/backup --as restored', /restored with 2 messages/, 'fails'],

  ['consumer retry workers', /0 waiting retries are due/, 'fails'],
  ['lane open traffic-canary --of traffic --percent 5 --unordered', /is open/, 'fails'],
  ['lane describe traffic-canary', /traffic-canary +lane-without-members/, 'fails'],
  ['lane close traffic-canary', /is closed/, 'waits'],
  ['delayed recall reminders-b --yes', /recalled 1 message/, 'fails'],
  ['transaction resume --topic parked', /for 2 transactions/, 'fails'],
  ['transaction commit payments-b', /is delivered/, 'fails'],
  ['transaction rollback refunds-b --yes', /never delivered/, 'fails'],
  ['dlq discard workers --all --dry-run', /2 dead letters of group workers would/, 'fails'],
  ['dlq resend workers --all', /^2 sent again/, 'fails'],
  ['consumer reset --group billing --topic orders --to end --yes', both('broker-# +0 +0 +1'), 'fails'],
  ['topic retention orders --age 1h --yes', /for 1h/, 'partial', EFFECTS.retention],
  ['topic purge orders --yes', /^2 messages/, 'partial'],
  ['apply -f $DIR/resources.yaml', /0 created, 0 updated, 0 deleted, 1 unchanged/, 'fails'],
  ['topic create new-topic', /is ready/, 'deferred', EFFECTS.topicCreated],
  ['topic create resized --queues 3', /3 queues/, 'deferred', EFFECTS.topicChanged],
  ['topic create only-on-b', /DELAY, 1 queue/, 'fails'],
  ['topic delete old-topic --yes', /is deleted/, 'fails', EFFECTS.topicDeleted],
  ['group create new-group', /is ready/, 'deferred', EFFECTS.groupCreated],
  ['group update billing --max-attempts 7', /is updated/, 'deferred', EFFECTS.groupChanged],
  ['group delete old-group --yes', /is deleted/, 'fails', EFFECTS.groupDeleted],
  ['config set logLevel debug', /is now debug/, 'deferred', EFFECTS.set],
  ['config unset retentionMs --yes', /startup value/, 'deferred', EFFECTS.unset],
  ['quota set topic new-quota --send-messages 5', /is now/, 'deferred', EFFECTS.quotaSet],
  ['quota delete topic old-quota', /is deleted/, 'deferred', EFFECTS.quotaDeleted],
  ['user create new-user --generate-password', /new-user/, 'deferred', EFFECTS.userCreated],
  ['user enable bob', /bob/, 'deferred', shows('user describe bob --json', /"enabled":true/)],
  ['user update bob --type Super', /bob/, 'deferred', shows('user describe bob', /Super/)],
  ['user password bob --new-password-file $PASSWORD_FILE', /bob/, 'deferred', shows('user whoami --user bob --password-file $PASSWORD_FILE', /bob/)],
  ['user disable alice', /alice/, 'deferred', EFFECTS.userDisabled],
  ['user delete old-user --yes', /old-user/, 'deferred', EFFECTS.userDeleted],
  ['acl grant alice --topic granted --actions Pub', /alice/, 'deferred', EFFECTS.granted],
  ['acl deny alice --topic denied', /alice/, 'deferred', shows('acl list alice', /denied +Deny/)],
  ['acl revoke alice --topic revoked', /alice/, 'deferred', EFFECTS.revoked],
  ['acl import $DIR/plain_acl.yml', /imported/, 'deferred', shows('user list', /imported/)],

  ['message send --topic traffic --body hello --json', /"messageId"/, 'same'],
  [`quickstart ${TRAFFIC}`, /received +4 messages/, 'fails'],
  [`quickstart producer ${TRAFFIC} --topic traffic`, /sent 4 messages/, 'same'],
  [`quickstart consumer ${TRAFFIC} --topic traffic`, /acknowledged 4 messages/, 'same'],
  [`bench produce ${BENCH}`, /"ok":4,"failed":0/, 'same'],
  [`bench consume ${BENCH}`, /"ok":4,"failed":0/, 'same'],
  [`bench pull ${BENCH}`, /"ok":4,"failed":0/, 'same'],
  [`bench pipe ${BENCH}`, /"ok":4,"failed":0/, 'same'],
  [`bench backlog ${BENCH} --alone`, /"ok":4,"failed":0/, 'same'],

  ['raft transfer broker-b --to 5', /5 is not in this group/, 'fails', REFUSED],
  ['raft promote broker-b', /broker-b has no running slave/, 'fails', REFUSED],
  ['raft recover broker-b', /broker-b has a leader/, 'fails'],
  ['raft accept-loss broker-b', /no replica of broker-b has found damaged/, 'fails'],
  ['raft add broker-b 0@127.0.0.1:1@127.0.0.1:2', /has a replica 0/, 'fails', REFUSED],
  ['raft remove broker-b 0', /0 is the last one/, 'fails', REFUSED],
  ['raft replace broker-b 5@127.0.0.1:1@127.0.0.1:2', /5 is not in this group/, 'fails', REFUSED],
  ['consumer reset --group billing --topic resized --to end --yes', both('broker-#'), 'fails'],
  ['consumer delete-offsets --group billing --topic resized --yes', /in 6 queues/, 'fails'],
  ['cluster correct-clock', both('the time of broker-# '), 'fails'],
  ['cluster drain broker-b --yes', /broker-b is drained/, 'fails'],
  ['cluster resume broker-b', /broker-b is not drained/, 'fails'],
  ['cluster decommission broker-b', /broker-b: removed from the send routes/, 'waits', { stopAt: /waits for/, status: 1 }],
  [`kubernetes prepare ${RELEASE}`, /broker-b: removed from the send routes/, 'fails', { stopAt: /waits for/, status: 1 }],
  ['cluster join broker-b', /has joined/, 'waits'],
  [`kubernetes reconcile ${RELEASE} --broker-group broker-b`, /matches the release/, 'waits'],
  ['demo', /is sending orders/, 'same', { stopAt: /is sending/ }],
  ['cluster forget broker-b --yes', /is forgotten/, 'same'],
];

const DONE = /"warnings":/;
const LETTERS = '{"matching":{}}';
const entries = (topic: string): string =>
  `"entries":[{"resource":"Topic:${topic}","actions":["Pub"]}]`;

// prettier-ignore
export const ROUTE_ROWS: readonly Row[] = [
  ['GET /session', /"admin"/, 'same'],
  ['POST /session {"user":"admin","password":"$PASSWORD"}', /"admin"/, 'same'],
  ['DELETE /session', /\{\}/, 'same'],
  ['GET /overview', /"deadLetters":2/, 'partial'],
  // A sample without broker-b is left out, so the chart has a gap instead of a wrong value.
  ['GET /history?group=billing', /"lag":2/, /^(?!.*"lag":\d).*"points"/],
  ['GET /topics', /only-on-b/, 'partial'],
  ['GET /topics/orders', /"messages":2/, 'partial'],
  ['GET /topics/only-on-b', /broker-b/, 'fails'],
  ['GET /topics/orders/messages', both('body-#'), 'partial'],
  ['GET /topics/sessions/lite-topics', both('"broker-#","name"'), 'partial'],
  ['GET /groups?filter=billing', /"lag":2/, 'partial'],
  ['GET /groups/billing', both('orders-#'), 'partial'],
  ['POST /groups/workers/stack {}', /"stack"/, 'same'],
  ['GET /groups/traffic/blocker', /no message that you can skip/, 'fails', { status: 404 }],
  ['GET /clients', both('client-#'), 'partial'],
  ['GET /messages?q=key', both('orders-#'), 'partial'],
  ['GET /messages/orders-a', /body-a/, 'partial'],
  ['GET /messages/orders-b', /body-b/, 'fails'],
  ['GET /messages/jobs-a/trace', /DEAD_LETTERED/, 'partial'],
  ['GET /messages/jobs-b/trace', /DEAD_LETTERED/, 'fails'],
  ['POST /messages/orders-b/verify?dryRun=true {"group":"traffic"}', both('client-#'), 'partial'],
  ['POST /messages/orders-b/verify {"group":"workers"}', /"consumed":true/, 'fails'],
  ['GET /delayed', both('reminders-#'), 'partial'],
  ['GET /dead-letters', /"waiting":2/, 'partial'],
  ['GET /dead-letters/workers', both('jobs-#'), 'partial'],
  ['GET /dead-letters/workers/reasons', /"count":2/, 'partial'],
  [`POST /dead-letters/workers/export ${LETTERS}`, both('body-#'), 'fails'],
  ['GET /transactions', both('payments-#'), 'partial'],
  ['GET /cluster', both('"broker-#"[^}]*"role":"leader"'), 'partial'],
  ['GET /cluster/stats', /"deadLetters":2/, 'partial'],
  ['GET /cluster/elections', both('"broker-#"[^}]*"start"'), 'partial'],
  ['GET /cluster/migration', /"cluster":null/, 'partial'],
  ['GET /cluster/digests', both('"broker-#"[^}]*"up":true'), /"broker-b"[^}]*"up":false/],
  ['GET /settings', both('"value":"broker-#"'), 'partial'],
  ['GET /access/users', /alice/, 'same'],
  ['GET /access/users/alice', /Topic:revoked/, 'same'],
  ['GET /access/acls', /Topic:revoked/, 'same'],
  [`POST /access/check {"user":"alice",${entries('revoked')}}`, /"allowed":true/, 'same'],
  ['GET /access/audit?kind=refusal', both('intruder-#'), 'partial'],
  ['GET /access/refusals', both('intruder-#'), 'partial'],
  ['GET /access/quotas', /"refused":2/, 'partial'],

  ['POST /groups/billing/skip {"brokerGroup":"broker-b","topic":"orders","queueId":0,"queueOffset":0,"messageId":"other"}', /PRECONDITION_FAILED/, 'fails', { status: 409 }],
  ['POST /groups/workers/retry {}', /"count":0,"complete":true/, 'fails'],
  ['PUT /lanes/traffic-canary?dryRun=true {"group":"traffic","percent":5,"unordered":true}', /\{/, 'fails'],
  ['PUT /lanes/traffic-canary {"group":"traffic","percent":5,"unordered":true}', DONE, 'fails'],
  ['GET /lanes/traffic-canary', /lane-without-members/, 'fails'],
  ['POST /lanes/traffic-canary/close?dryRun=true {}', /"state":"open"/, 'fails'],
  ['POST /lanes/traffic-canary/close {}', /"state":"closed"/, 'fails'],
  ['DELETE /delayed/reminders-b?dryRun=true', /reminders-b/, 'fails'],
  ['DELETE /delayed/reminders-b', /reminders-b/, 'fails'],
  ['POST /transactions/resume?dryRun=true {"topic":"parked"}', /"parked":2/, 'fails'],
  ['POST /transactions/resume {"topic":"parked"}', /"resumed":2/, 'fails'],
  ['POST /transactions/payments-b/commit?dryRun=true {"topic":"payments"}', /body-b/, 'fails'],
  ['POST /transactions/payments-b/commit {"topic":"payments"}', /\{\}/, 'fails'],
  ['POST /transactions/refunds-b/rollback?dryRun=true {"topic":"refunds"}', /body-b/, 'fails'],
  ['POST /transactions/refunds-b/rollback {"topic":"refunds"}', /\{\}/, 'fails'],
  [`POST /dead-letters/workers/discard?dryRun=true ${LETTERS}`, both('jobs-#'), 'fails'],
  ['POST /dead-letters/workers/discard {"letters":[{"brokerGroup":"broker-b","queueOffset":0,"messageId":"other"}]}', /"discarded":0.*no dead letter 0 with/, 'fails'],
  [`POST /dead-letters/workers/resend?dryRun=true ${LETTERS}`, /"waiting":2/, 'fails'],
  [`POST /dead-letters/workers/resend ${LETTERS}`, /"resent":2/, 'fails'],
  ['POST /groups/billing/reset?dryRun=true {"topic":"orders","to":"end"}', /"skipped":2/, 'fails'],
  ['POST /groups/billing/reset {"topic":"orders","to":"end"}', /"skipped":2/, 'fails'],
  ['PUT /topics/orders/retention?dryRun=true {"retentionMs":1,"retentionBytes":0}', /"tooOld":2/, 'partial'],
  ['PUT /topics/orders/retention {"retentionMs":3600000,"retentionBytes":0}', DONE, 'deferred', EFFECTS.retention],
  ['DELETE /topics/orders?dryRun=true', /"messages":2/, 'partial'],
  ['POST /topics/orders/purge?dryRun=true {}', /"messages":2/, 'partial'],
  ['POST /topics/orders/purge {}', /"messages":2/, 'partial'],
  ['POST /topics {"name":"new-topic"}', DONE, 'deferred', EFFECTS.topicCreated],
  ['PATCH /topics/resized {"queues":3}', DONE, 'deferred', EFFECTS.topicChanged],
  ['DELETE /topics/old-topic', DONE, 'fails', EFFECTS.topicDeleted],
  ['POST /groups {"name":"new-group"}', DONE, 'deferred', EFFECTS.groupCreated],
  ['PATCH /groups/billing {"maxAttempts":7}', DONE, 'deferred', EFFECTS.groupChanged],
  ['DELETE /groups/old-group?dryRun=true', /\["broker-a","broker-b"\]/, 'partial'],
  ['DELETE /groups/old-group', DONE, 'fails', EFFECTS.groupDeleted],
  ['PUT /settings/logLevel?dryRun=true {"value":"debug"}', both('broker-#/0'), 'partial'],
  ['PUT /settings/logLevel {"value":"debug"}', DONE, 'deferred', EFFECTS.set],
  ['DELETE /settings/retentionMs?dryRun=true', both('broker-#/0'), 'partial'],
  ['DELETE /settings/retentionMs', DONE, 'deferred', EFFECTS.unset],
  ['PATCH /access/quotas/topic/old-quota?dryRun=true {}', /old-quota/, 'same'],
  ['PATCH /access/quotas/topic/new-quota {"sendMessagesPerSecond":5}', DONE, 'deferred', EFFECTS.quotaSet],
  ['DELETE /access/quotas/topic/old-quota?dryRun=true', /old-quota/, 'same'],
  ['DELETE /access/quotas/topic/old-quota', DONE, 'deferred', EFFECTS.quotaDeleted],
  ['POST /access/users {"name":"new-user"}', DONE, 'deferred', EFFECTS.userCreated],
  ['PATCH /access/users/alice?dryRun=true {"enabled":false}', /alice/, 'same'],
  ['PATCH /access/users/alice {"enabled":false}', DONE, 'deferred', EFFECTS.userDisabled],
  ['DELETE /access/users/old-user?dryRun=true', /old-user/, 'same'],
  ['DELETE /access/users/old-user', DONE, 'deferred', EFFECTS.userDeleted],
  [`POST /access/users/alice/grant {${entries('granted')}}`, DONE, 'deferred', EFFECTS.granted],
  [`POST /access/users/alice/revoke?dryRun=true {${entries('revoked')}}`, /Topic:revoked/, 'same'],
  [`POST /access/users/alice/revoke {${entries('revoked')}}`, DONE, 'deferred', EFFECTS.revoked],

  ['POST /topics/traffic/messages {"body":"hello"}', /"messageId"/, 'same'],
  ['POST /groups/new-group/receive {"topic":"traffic","waitMs":20000}', /hello/, 'same'],
  ['POST /groups/new-group/ack {"receipts":["$RECEIPT"]}', /"acknowledged":1/, 'same'],
  ['POST /cluster/broker-groups/broker-b/transfer-leadership?dryRun=true {}', /no other replica/, 'fails', { status: 409 }],
  ['POST /cluster/broker-groups/broker-b/transfer-leadership {"to":5}', /5 is not in this group/, 'fails', { status: 400 }],
];
