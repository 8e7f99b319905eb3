/*
 * The command tree of `raftmq`: the name, summary and example of every command.
 *
 * The other files in this folder hold the flags and handlers. They are loaded on demand, so that
 * `raftmq --help` does not load the client. `main.ts` is the only caller.
 */
import { PROGRAMS, type Subcommand } from '@raftmq/base/arguments';
import { type Command } from '../command.js';

interface Entry {
  /** The words after `raftmq`. The first word of a two-word name is a command family. */
  readonly name: string;
  readonly summary: string;
  readonly example: string;
  /** Absent for the programs that `bin/raftmq.js` starts from their own bundles. */
  readonly load?: () => Promise<Command>;
}

const SECTIONS: Readonly<Record<string, readonly Entry[]>> = {
  'Getting started': [
    {
      name: 'dev',
      summary: 'Run a local cluster, one process per node',
      example: 'raftmq dev --groups 2 --data ./data',
      load: async () => (await import('./dev.js')).devCommand,
    },
    {
      name: 'quickstart',
      summary: 'Run a smoke test: send and receive messages in a temporary topic',
      example: 'raftmq quickstart --count 100',
      load: async () => (await import('./quickstart.js')).quickstartCommand,
    },
    {
      name: 'quickstart producer',
      summary: 'Send test messages to a topic',
      example: 'raftmq quickstart producer --topic TopicTest --count 100',
      load: async () => (await import('./quickstart.js')).quickstartProducerCommand,
    },
    {
      name: 'quickstart consumer',
      summary: 'Receive and acknowledge test messages',
      example: 'raftmq quickstart consumer --topic TopicTest --count 100',
      load: async () => (await import('./quickstart.js')).quickstartConsumerCommand,
    },
    {
      name: 'context set',
      summary: 'Save the addresses, user and TLS options of a cluster under a name',
      example: 'raftmq context set prod --endpoints mq.example.com:8081 --user alice --tls',
      load: async () => (await import('./context.js')).contextSetCommand,
    },
    {
      name: 'context use',
      summary: 'Choose the context that commands use by default',
      example: 'raftmq context use prod',
      load: async () => (await import('./context.js')).contextUseCommand,
    },
    {
      name: 'context list',
      summary: 'List the saved contexts',
      example: 'raftmq context list --json',
      load: async () => (await import('./context.js')).contextListCommand,
    },
    {
      name: 'context delete',
      summary: 'Delete a saved context',
      example: 'raftmq context delete prod',
      load: async () => (await import('./context.js')).contextDeleteCommand,
    },
    {
      name: 'demo',
      summary: "Run a small shop's producers and consumers, to try the console",
      example: 'raftmq demo --namesrv 127.0.0.1:9876',
      load: async () => (await import('./demo.js')).demoCommand,
    },
    {
      name: 'completion',
      summary: 'Print a shell completion script for bash, zsh or fish',
      example: 'raftmq completion bash',
      load: async () => (await import('./completion.js')).completionCommand,
    },
  ],
  Servers: [
    {
      name: 'init',
      summary: 'Write the secrets, certificates and configuration of a secured cluster',
      example: 'raftmq init --hosts 10.0.0.1,10.0.0.2,10.0.0.3',
      load: async () => (await import('./init.js')).initCommand,
    },
    {
      name: 'init add',
      summary: 'Write the files for further hosts of a cluster',
      example: 'raftmq init add --hosts 10.0.0.4,10.0.0.5 --broker-group broker-a',
      load: async () => (await import('./init.js')).initAddCommand,
    },
    {
      name: 'init replace',
      summary: 'Replace a lost host of a cluster from "raftmq init"',
      example: 'raftmq init replace 10.0.0.3 10.0.0.4 raftmq-0.1.0-linux-x64.tar.gz',
      load: async () => (await import('./init-replace.js')).initReplaceCommand,
    },
    {
      name: 'init secure',
      summary: 'Enforce TLS and access control after a migration',
      example: 'raftmq init secure --keep plaintext',
      load: async () => (await import('./init-secure.js')).initSecureCommand,
    },
    {
      name: 'init renew',
      summary: 'Renew the certificates of all hosts of a cluster',
      example: 'raftmq init renew --days 365',
      load: async () => (await import('./init.js')).initRenewCommand,
    },
    {
      name: 'init witness',
      summary: 'Write the key and the certificate of a witness',
      example:
        'raftmq init witness --broker-group broker-a --cluster-secret-file secret --out witness',
      load: async () => (await import('./init-witness.js')).initWitnessCommand,
    },
    PROGRAMS.namesrv,
    PROGRAMS.witness,
    PROGRAMS.broker,
    {
      name: 'console',
      summary: 'Run the web console and the HTTP API for a cluster',
      example: 'raftmq console --namesrv 10.0.0.1:9876',
      load: async () => (await import('./console.js')).consoleCommand,
    },
  ],
  'Topics and messages': [
    {
      name: 'topic create',
      summary: 'Create a topic or update an existing one',
      example: 'raftmq topic create orders --type FIFO --queues 16',
      load: async () => (await import('./topic.js')).topicCreateCommand,
    },
    {
      name: 'topic delete',
      summary: 'Delete a topic and all its messages',
      example: 'raftmq topic delete orders',
      load: async () => (await import('./topic.js')).topicDeleteCommand,
    },
    {
      name: 'topic list',
      summary: 'List topics with their sizes, rates and lag',
      example: 'raftmq topic list --namesrv 10.0.0.1:9876',
      load: async () => (await import('./topic.js')).topicListCommand,
    },
    {
      name: 'topic describe',
      summary: "Show a topic's queues and their offsets",
      example: 'raftmq topic describe orders',
      load: async () => (await import('./topic.js')).topicDescribeCommand,
    },
    {
      name: 'topic retention',
      summary: "Show a topic's size, or limit it by age and size",
      example: 'raftmq topic retention orders --age 12h --size 2GiB',
      load: async () => (await import('./topic-storage.js')).topicRetentionCommand,
    },
    {
      name: 'topic purge',
      summary: "Delete a topic's messages but keep the topic",
      example: 'raftmq topic purge orders --before 2h --dry-run',
      load: async () => (await import('./topic-storage.js')).topicPurgeCommand,
    },
    {
      name: 'topic lite',
      summary: 'List the lite topics of a topic of type LITE',
      example: 'raftmq topic lite sessions --prefix user-',
      load: async () => (await import('./topic-lite.js')).topicLiteCommand,
    },
    {
      name: 'message send',
      summary: 'Send one message',
      example:
        'raftmq message send --topic orders --body hello --key order-42 --property color=red',
      load: async () => (await import('./message.js')).messageSendCommand,
    },
    {
      name: 'message get',
      summary: 'Show a message by its message ID or offset message ID',
      example: 'raftmq message get MESSAGE_ID',
      load: async () => (await import('./message.js')).messageGetCommand,
    },
    {
      name: 'message search',
      summary: 'Find messages by ID or key in all topics',
      example: 'raftmq message search order-42',
      load: async () => (await import('./message.js')).messageSearchCommand,
    },
    {
      name: 'message query',
      summary: 'Find messages by key, newest first',
      example: 'raftmq message query --topic orders --key order-42',
      load: async () => (await import('./message.js')).messageQueryCommand,
    },
    {
      name: 'message list',
      summary: "List a topic's messages without consuming them",
      example: 'raftmq message list --topic orders --from newest --count 10',
      load: async () => (await import('./message.js')).messageListCommand,
    },
    {
      name: 'message tail',
      summary: "Follow a topic's new messages without consuming them",
      example: 'raftmq message tail --topic orders --last 5',
      load: async () => (await import('./message-tail.js')).messageTailCommand,
    },
    {
      name: 'message trace',
      summary: 'Show when a message was stored, delivered and acknowledged',
      example: 'raftmq message trace MESSAGE_ID',
      load: async () => (await import('./message.js')).messageTraceCommand,
    },
    {
      name: 'message verify',
      summary: 'Ask a consumer to process a stored message as a test',
      example: 'raftmq message verify MESSAGE_ID --group billing',
      load: async () => (await import('./message.js')).messageVerifyCommand,
    },
    {
      name: 'delayed list',
      summary: 'List delayed messages that are not due yet',
      example: 'raftmq delayed list --topic reminders --through 1h',
      load: async () => (await import('./delayed.js')).delayedListCommand,
    },
    {
      name: 'delayed recall',
      summary: 'Cancel a delayed message before it is due',
      example: 'raftmq delayed recall MESSAGE_ID',
      load: async () => (await import('./delayed.js')).delayedRecallCommand,
    },
    {
      name: 'transaction get',
      summary: 'Show the state of a transaction',
      example: 'raftmq transaction get MESSAGE_ID --body',
      load: async () => (await import('./transaction.js')).transactionGetCommand,
    },
    {
      name: 'transaction list',
      summary: 'List pending and parked transactions, oldest first',
      example: 'raftmq transaction list --state parked',
      load: async () => (await import('./transaction.js')).transactionListCommand,
    },
    {
      name: 'transaction resume',
      summary: 'Resume transaction checks for parked transactions',
      example: 'raftmq transaction resume --topic payments',
      load: async () => (await import('./transaction.js')).transactionResumeCommand,
    },
    {
      name: 'transaction commit',
      summary: 'Commit a transaction on behalf of its producer',
      example: 'raftmq transaction commit MESSAGE_ID',
      load: async () => (await import('./transaction.js')).transactionCommitCommand,
    },
    {
      name: 'transaction rollback',
      summary: 'Roll back a transaction on behalf of its producer',
      example: 'raftmq transaction rollback MESSAGE_ID',
      load: async () => (await import('./transaction.js')).transactionRollbackCommand,
    },
  ],
  Consumers: [
    {
      name: 'group create',
      summary: 'Create a consumer group or replace its settings',
      example: 'raftmq group create billing --fifo --max-attempts 5 --retry-waits 1s,10s,1m',
      load: async () => (await import('./group.js')).groupCreateCommand,
    },
    {
      name: 'group update',
      summary: 'Change some settings of a consumer group',
      example: 'raftmq group update billing --consume-enable false',
      load: async () => (await import('./group.js')).groupUpdateCommand,
    },
    {
      name: 'group delete',
      summary: 'Delete a consumer group with its offsets, retries and dead letters',
      example: 'raftmq group delete billing',
      load: async () => (await import('./group.js')).groupDeleteCommand,
    },
    {
      name: 'group list',
      summary: 'List consumer groups with their state and lag',
      example: 'raftmq group list --sort lag --limit 10',
      load: async () => (await import('./group.js')).groupListCommand,
    },
    {
      name: 'group describe',
      summary: "Show a consumer group's settings, and why it lags",
      example: 'raftmq group describe billing',
      load: async () => (await import('./group.js')).groupDescribeCommand,
    },
    {
      name: 'consumer progress',
      summary: "Show a consumer group's lag per queue",
      example: 'raftmq consumer progress billing --topic orders',
      load: async () => (await import('./consumer.js')).consumerProgressCommand,
    },
    {
      name: 'consumer in-flight',
      summary: "List a consumer group's in-flight and retrying messages",
      example: 'raftmq consumer in-flight billing',
      load: async () => (await import('./group.js')).consumerInFlightCommand,
    },
    {
      name: 'consumer reset',
      summary: "Reset a consumer group's offsets",
      example: 'raftmq consumer reset --group billing --topic orders --to 1h',
      load: async () => (await import('./consumer.js')).consumerResetCommand,
    },
    {
      name: 'consumer delete-offsets',
      summary: "Delete a consumer group's offsets in a topic that it no longer reads",
      example: 'raftmq consumer delete-offsets --group billing --topic orders',
      load: async () => (await import('./consumer.js')).consumerDeleteOffsetsCommand,
    },
    {
      name: 'consumer skip',
      summary: 'Make the message that blocks an ordered queue a dead letter',
      example: 'raftmq consumer skip billing MESSAGE_ID',
      load: async () => (await import('./consumer-remedies.js')).consumerSkipCommand,
    },
    {
      name: 'consumer retry',
      summary: "Make a consumer group's waiting retries due now",
      example: 'raftmq consumer retry billing --rate 500',
      load: async () => (await import('./consumer-remedies.js')).consumerRetryCommand,
    },
    {
      name: 'lane open',
      summary: "Give a part of a group's messages to a canary, or change that part",
      example: 'raftmq lane open billing-canary --of billing --percent 5',
      load: async () => (await import('./lane.js')).laneOpenCommand,
    },
    {
      name: 'lane close',
      summary: 'Close a lane, and give its group what the canary has not consumed',
      example: 'raftmq lane close billing-canary',
      load: async () => (await import('./lane.js')).laneCloseCommand,
    },
    {
      name: 'lane list',
      summary: 'List lanes with their rule and state',
      example: 'raftmq lane list --json',
      load: async () => (await import('./lane.js')).laneListCommand,
    },
    {
      name: 'lane describe',
      summary: 'Compare the rate, failures and lag of a lane and its group',
      example: 'raftmq lane describe billing-canary --json',
      load: async () => (await import('./lane.js')).laneDescribeCommand,
    },
    {
      name: 'consumer stack',
      summary: 'Show the thread stacks of a consumer',
      example: 'raftmq consumer stack --group billing',
      load: async () => (await import('./consumer.js')).consumerStackCommand,
    },
    {
      name: 'client list',
      summary: 'List connected producers and consumers',
      example: 'raftmq client list --group billing',
      load: async () => (await import('./client.js')).clientListCommand,
    },
    {
      name: 'dlq counts',
      summary: 'Count dead letters by consumer group or by reason',
      example: 'raftmq dlq counts --group billing',
      load: async () => (await import('./dlq.js')).dlqCountsCommand,
    },
    {
      name: 'dlq list',
      summary: "List a consumer group's dead letters",
      example: 'raftmq dlq list billing --filter topic=orders',
      load: async () => (await import('./dlq.js')).dlqListCommand,
    },
    {
      name: 'dlq resend',
      summary: 'Resend dead letters to the consumer group that failed',
      example: 'raftmq dlq resend billing --filter topic=orders --rate 100',
      load: async () => (await import('./dlq.js')).dlqResendCommand,
    },
    {
      name: 'dlq discard',
      summary: 'Discard dead letters that you do not want to resend',
      example: 'raftmq dlq discard billing --filter key=order-42',
      load: async () => (await import('./dlq.js')).dlqDiscardCommand,
    },
  ],
  Cluster: [
    {
      name: 'doctor',
      summary: 'Check cluster health and suggest fixes',
      example: 'raftmq doctor --history',
      load: async () => (await import('./doctor.js')).doctorCommand,
    },
    {
      name: 'debug bundle',
      summary: 'Write the settings, status, metrics and logs of all nodes to an archive',
      example: 'raftmq debug bundle --output bundle.tar.gz',
      load: async () => (await import('./debug-bundle.js')).debugBundleCommand,
    },
    {
      name: 'cluster list',
      summary: 'List broker groups, replicas and leaders',
      example: 'raftmq cluster list --json',
      load: async () => (await import('./cluster.js')).clusterListCommand,
    },
    {
      name: 'cluster nodes',
      summary: 'Show the version, uptime, disk and memory of every broker',
      example: 'raftmq cluster nodes --json',
      load: async () => (await import('./cluster.js')).clusterNodesCommand,
    },
    {
      name: 'cluster upgrade',
      summary: 'Show the versions of the brokers, or finalize an upgrade',
      example: 'raftmq cluster upgrade finalize',
      load: async () => (await import('./cluster-upgrade.js')).clusterUpgradeCommand,
    },
    {
      name: 'cluster join',
      summary: 'Rebalance ordered topics onto a new broker group',
      example: 'raftmq cluster join broker-b',
      load: async () => (await import('./cluster-moves.js')).clusterJoinCommand,
    },
    {
      name: 'cluster correct-clock',
      summary: 'Make store times follow a clock that was wrong and is now right',
      example: 'raftmq cluster correct-clock --namesrv 10.0.0.1:9876',
      load: async () => (await import('./cluster-moves.js')).clusterCorrectClockCommand,
    },
    {
      name: 'cluster drain',
      summary: 'Send new messages to the other broker groups, before maintenance',
      example: 'raftmq cluster drain broker-b',
      load: async () => (await import('./cluster-moves.js')).clusterDrainCommand,
    },
    {
      name: 'cluster resume',
      summary: 'Send new messages to a drained broker group again',
      example: 'raftmq cluster resume broker-b',
      load: async () => (await import('./cluster-moves.js')).clusterResumeCommand,
    },
    {
      name: 'cluster decommission',
      summary: 'Empty a broker group and remove it from the cluster',
      example: 'raftmq cluster decommission broker-b',
      load: async () => (await import('./cluster-moves.js')).clusterDecommissionCommand,
    },
    {
      name: 'cluster forget',
      summary: 'Remove a permanently lost broker group from the cluster',
      example: 'raftmq cluster forget broker-b',
      load: async () => (await import('./cluster.js')).clusterForgetCommand,
    },
    {
      name: 'raft status',
      summary: 'Show the term, role and log position of every replica',
      example: 'raftmq raft status --json',
      load: async () => (await import('./raft.js')).raftStatusCommand,
    },
    {
      name: 'raft elections',
      summary: 'List leader elections with their cause and duration',
      example: 'raftmq raft elections --broker-group broker-a',
      load: async () => (await import('./raft.js')).raftElectionsCommand,
    },
    {
      name: 'raft transfer',
      summary: "Transfer a broker group's leadership to another replica",
      example: 'raftmq raft transfer broker-a --to 2',
      load: async () => (await import('./raft.js')).raftTransferCommand,
    },
    {
      name: 'raft promote',
      summary: 'Make the slave of a master-slave pair its master',
      example: 'raftmq raft promote broker-a',
      load: async () => (await import('./raft.js')).raftPromoteCommand,
    },
    {
      name: 'raft recover',
      summary: 'Bring back a broker group that cannot elect a leader',
      example: 'raftmq raft recover broker-a --dry-run',
      load: async () => (await import('./raft-recover.js')).raftRecoverCommand,
    },
    {
      name: 'raft scrub',
      summary: 'Verify the stored data of the replicas now, and repair damage',
      example: 'raftmq raft scrub broker-a',
      load: async () => (await import('./raft-scrub.js')).raftScrubCommand,
    },
    {
      name: 'raft accept-loss',
      summary: 'List the messages that have no intact copy, and continue without them',
      example: 'raftmq raft accept-loss broker-a --dry-run',
      load: async () => (await import('./accept-loss.js')).raftAcceptLossCommand,
    },
    {
      name: 'raft may-stop',
      summary: 'Check that a broker group keeps its quorum if a replica stops',
      example: 'raftmq raft may-stop broker-a 2 --wait 5m',
      load: async () => (await import('./raft.js')).raftMayStopCommand,
    },
    {
      name: 'raft add',
      summary: 'Add one or two replicas to a running broker group',
      example: 'raftmq raft add broker-a 3@10.0.0.4:10912@10.0.0.4:8081',
      load: async () => (await import('./replicas.js')).raftAddCommand,
    },
    {
      name: 'raft remove',
      summary: 'Permanently remove one or two replicas from a broker group',
      example: 'raftmq raft remove broker-a 3 4',
      load: async () => (await import('./replicas.js')).raftRemoveCommand,
    },
    {
      name: 'raft replace',
      summary: 'Replace a lost replica with one at a new address',
      example: 'raftmq raft replace broker-a 2@10.0.0.9:10912@10.0.0.9:8081',
      load: async () => (await import('./replicas.js')).raftReplaceCommand,
    },
    {
      name: 'config list',
      summary: 'Show the settings of the running brokers',
      example: 'raftmq config list --all',
      load: async () => (await import('./config.js')).configListCommand,
    },
    {
      name: 'config set',
      summary: 'Change a setting on all brokers without a restart',
      example: 'raftmq config set retentionMs 24h',
      load: async () => (await import('./config.js')).configSetCommand,
    },
    {
      name: 'config unset',
      summary: "Revert a setting to each broker's startup value",
      example: 'raftmq config unset retentionMs',
      load: async () => (await import('./config.js')).configUnsetCommand,
    },
    {
      name: 'config convert',
      summary: "Convert RocketMQ's broker.conf or namesrv.conf to RaftMQ's YAML",
      example: 'raftmq config convert broker.conf --for broker',
      load: async () => (await import('./config-convert.js')).configConvertCommand,
    },
    {
      name: 'config keepalived',
      summary: 'Write the keepalived files for the floating address in a broker.conf',
      example: 'raftmq config keepalived broker.conf --hosts 10.0.0.1,10.0.0.2',
      load: async () => (await import('./config-keepalived.js')).configKeepalivedCommand,
    },
  ],
  'Users and permissions': [
    {
      name: 'user create',
      summary: 'Create a user',
      example: 'raftmq user create orders-app --generate-password',
      load: async () => (await import('./user.js')).userCreateCommand,
    },
    {
      name: 'user list',
      summary: 'List the users',
      example: 'raftmq user list --filter orders',
      load: async () => (await import('./user.js')).userListCommand,
    },
    {
      name: 'user describe',
      summary: 'Show a user and its ACL',
      example: 'raftmq user describe orders-app',
      load: async () => (await import('./user.js')).userDescribeCommand,
    },
    {
      name: 'user password',
      summary: "Change a user's password",
      example: 'raftmq user password orders-app --new-password-file password.txt',
      load: async () => (await import('./user.js')).userPasswordCommand,
    },
    {
      name: 'user update',
      summary: 'Make a user a Super user or a Normal user',
      example: 'raftmq user update alice --type Super',
      load: async () => (await import('./user.js')).userUpdateCommand,
    },
    {
      name: 'user enable',
      summary: 'Enable a disabled user',
      example: 'raftmq user enable orders-app',
      load: async () => (await import('./user.js')).userEnableCommand,
    },
    {
      name: 'user disable',
      summary: 'Refuse a user, and end its streams and polls',
      example: 'raftmq user disable orders-app',
      load: async () => (await import('./user.js')).userDisableCommand,
    },
    {
      name: 'user delete',
      summary: 'Delete a user and its ACL',
      example: 'raftmq user delete orders-app',
      load: async () => (await import('./user.js')).userDeleteCommand,
    },
    {
      name: 'user whoami',
      summary: 'Show who you are, and the access control mode',
      example: 'raftmq user whoami --context prod',
      load: async () => (await import('./user.js')).userWhoAmICommand,
    },
    {
      name: 'user keys',
      summary: 'Show which cluster secrets the stored passwords need',
      example: 'raftmq user keys --json',
      load: async () => (await import('./user.js')).userKeysCommand,
    },
    {
      name: 'acl grant',
      summary: 'Give a user a role or single permissions',
      example: 'raftmq acl grant billing --role consumer --topic orders --group billing',
      load: async () => (await import('./acl.js')).aclGrantCommand,
    },
    {
      name: 'acl deny',
      summary: 'Make an exception from broader permissions',
      example: 'raftmq acl deny orders-app --topic orders-audit',
      load: async () => (await import('./acl.js')).aclDenyCommand,
    },
    {
      name: 'acl revoke',
      summary: 'Remove permissions or entries from the ACL of a user',
      example: 'raftmq acl revoke orders-app --role producer --topic orders',
      load: async () => (await import('./acl.js')).aclRevokeCommand,
    },
    {
      name: 'acl list',
      summary: 'List ACL entries',
      example: 'raftmq acl list orders-app',
      load: async () => (await import('./acl.js')).aclListCommand,
    },
    {
      name: 'acl check',
      summary: 'Explain why a request is allowed or refused',
      example: 'raftmq acl check orders-app --topic orders --actions Pub',
      load: async () => (await import('./acl.js')).aclCheckCommand,
    },
    {
      name: 'acl import',
      summary: 'Import the users of RocketMQ 4.x from plain_acl.yml',
      example: 'raftmq acl import conf/plain_acl.yml --dry-run',
      load: async () => (await import('./acl-import.js')).aclImportCommand,
    },
  ],
  'Audit and quotas': [
    {
      name: 'audit',
      summary: 'List recent administrative changes and refused requests',
      example: 'raftmq audit --kind change --since 1d',
      load: async () => (await import('./audit.js')).auditCommand,
    },
    {
      name: 'audit refusals',
      summary: 'List the clients that are refused, or would be',
      example: 'raftmq audit refusals --since 10m',
      load: async () => (await import('./audit.js')).auditRefusalsCommand,
    },
    {
      name: 'quota set',
      summary: 'Limit a user, a namespace or a topic',
      example: 'raftmq quota set user billing --send-messages 1000 --send-bytes 5MiB',
      load: async () => (await import('./quota.js')).quotaSetCommand,
    },
    {
      name: 'quota list',
      summary: 'List quotas with their current use',
      example: 'raftmq quota list user',
      load: async () => (await import('./quota.js')).quotaListCommand,
    },
    {
      name: 'quota delete',
      summary: 'Delete a quota',
      example: 'raftmq quota delete user billing',
      load: async () => (await import('./quota.js')).quotaDeleteCommand,
    },
  ],
  'Configuration as code': [
    {
      name: 'apply',
      summary: 'Create and update topics, groups, users and quotas from YAML',
      example: 'raftmq apply -f resources.yaml --dry-run',
      load: async () => (await import('./apply.js')).applyCommand,
    },
    {
      name: 'export',
      summary: 'Print the topics, groups, users and quotas as YAML',
      example: 'raftmq export --only topics,consumerGroups',
      load: async () => (await import('./apply.js')).exportCommand,
    },
  ],
  'Backup and migration': [
    {
      name: 'backup',
      summary: 'Back up a running cluster to a directory or to S3',
      example: 'raftmq backup --to /backup/raftmq',
      load: async () => (await import('./backup.js')).backupCommand,
    },
    {
      name: 'backup list',
      summary: 'List the generations of a backup',
      example: 'raftmq backup list --from /backup/raftmq',
      load: async () => (await import('./backup.js')).backupListCommand,
    },
    {
      name: 'backup verify',
      summary: 'Verify the checksums of a backup',
      example: 'raftmq backup verify --from /backup/raftmq',
      load: async () => (await import('./backup.js')).backupVerifyCommand,
    },
    {
      name: 'restore',
      summary: 'Restore a broker group into empty data directories',
      example: 'raftmq restore --from /backup/raftmq --data-dir /var/lib/raftmq',
      load: async () => (await import('./restore.js')).restoreCommand,
    },
    {
      name: 'restore topic',
      summary: 'Restore one topic from a backup or from archive files',
      example: 'raftmq restore topic orders --from /backup/raftmq --as orders-restored',
      load: async () => (await import('./restore-topic.js')).restoreTopicCommand,
    },
    {
      name: 'detach',
      summary: 'Make a copied data directory a separate cluster, as for staging',
      example: 'raftmq detach --data-dir /var/lib/raftmq --cluster staging',
      load: async () => (await import('./detach.js')).detachCommand,
    },
    {
      name: 'mirror',
      summary: 'Replicate messages and offsets to a standby cluster',
      example: 'raftmq mirror --from 10.0.0.1:8081 --to 10.1.0.1:8081 --topic orders',
      load: async () => (await import('./mirror.js')).mirrorCommand,
    },
    {
      name: 'mirror verify',
      summary: 'Compare a standby with the active cluster by reading both',
      example: 'raftmq mirror verify --from 10.0.0.1:8081 --to 10.1.0.1:8081',
      load: async () => (await import('./mirror-verify.js')).mirrorVerifyCommand,
    },
    {
      name: 'migrate plan',
      summary: 'List the topics, groups and obstacles of a running RocketMQ cluster',
      example: 'raftmq migrate plan --from 10.0.1.1:9876',
      load: async () => (await import('./migrate.js')).migratePlanCommand,
    },
    {
      name: 'migrate join',
      summary: 'Copy the topics and groups, and register at the NameServers of RocketMQ',
      example: 'raftmq migrate join --from 10.0.1.1:9876',
      load: async () => (await import('./migrate.js')).migrateJoinCommand,
    },
    {
      name: 'migrate switch',
      summary: 'Move the sends of topics to RaftMQ',
      example: 'raftmq migrate switch --topic orders',
      load: async () => (await import('./migrate.js')).migrateSwitchCommand,
    },
    {
      name: 'migrate status',
      summary: 'Show where the sends of each topic go, and what the old brokers hold',
      example: 'raftmq migrate status --json',
      load: async () => (await import('./migrate.js')).migrateStatusCommand,
    },
    {
      name: 'migrate rollback',
      summary: 'Move the sends of topics back to the old brokers',
      example: 'raftmq migrate rollback --topic orders',
      load: async () => (await import('./migrate.js')).migrateRollbackCommand,
    },
    {
      name: 'migrate restore',
      summary: 'Give all sends back to the old brokers while RaftMQ is down',
      example: 'raftmq migrate restore --from 10.0.1.1:9876',
      load: async () => (await import('./migrate.js')).migrateRestoreCommand,
    },
    {
      name: 'migrate finish',
      summary: 'Say which old brokers can stop, and how to replace the NameServers',
      example: 'raftmq migrate finish --yes',
      load: async () => (await import('./migrate.js')).migrateFinishCommand,
    },
    {
      name: 'migrate copy',
      summary: 'Copy topics, groups, offsets and messages, if applications can stop',
      example: 'raftmq migrate copy --from 10.0.1.1:9876 --to 10.0.0.1:9876',
      load: async () => (await import('./migrate-copy.js')).migrateCopyCommand,
    },
  ],
  'Steps of the Helm chart': [
    {
      name: 'kubernetes prepare',
      summary: 'Remove the replicas and broker groups that a Helm upgrade will delete',
      example:
        'raftmq kubernetes prepare --release raftmq --domain raftmq.svc.cluster.local --broker-group broker-a --replicas 3',
      load: async () => (await import('./kubernetes.js')).kubernetesPrepareCommand,
    },
    {
      name: 'kubernetes reconcile',
      summary: 'Add the replicas and broker groups that a Helm upgrade has created',
      example:
        'raftmq kubernetes reconcile --release raftmq --domain raftmq.svc.cluster.local --broker-group broker-a --replicas 5',
      load: async () => (await import('./kubernetes.js')).kubernetesReconcileCommand,
    },
  ],
  Benchmarks: [
    {
      name: 'bench produce',
      summary: 'Measure send throughput and latency',
      example: 'raftmq bench produce --size 1024 --topics 125 --duration 30s',
      load: async () => (await import('./bench.js')).benchProduceCommand,
    },
    {
      name: 'bench consume',
      summary: 'Measure receive and acknowledge throughput and latency',
      example: 'raftmq bench consume --topic bench --count 100000',
      load: async () => (await import('./bench.js')).benchConsumeCommand,
    },
    {
      name: 'bench pull',
      summary: 'Measure the throughput of pulling by offset',
      example: 'raftmq bench pull --topic bench --count 100000',
      load: async () => (await import('./bench.js')).benchPullCommand,
    },
    {
      name: 'bench pipe',
      summary: 'Measure end-to-end latency from send to receive',
      example: 'raftmq bench pipe --rate 5000 --duration 30s',
      load: async () => (await import('./bench.js')).benchPipeCommand,
    },
    {
      name: 'bench backlog',
      summary: 'Measure a consumer that catches up beside senders',
      example: 'raftmq bench backlog --count 20000 --percent 10',
      load: async () => (await import('./bench.js')).benchBacklogCommand,
    },
  ],
};

/** All commands in help order, each with the heading of its section. */
export const COMMANDS: readonly (Entry & { readonly heading: string })[] = Object.entries(
  SECTIONS,
).flatMap(([title, entries]) => entries.map((entry) => ({ ...entry, heading: title })));

/** Summaries of the families that are not commands themselves. */
export const FAMILIES: Readonly<Record<string, string>> = {
  context: 'Save connection options under a name',
  topic: 'Manage topics',
  message: 'Send, find and trace messages',
  delayed: 'List and recall delayed messages',
  transaction: 'Inspect and resolve transactions',
  group: 'Manage consumer groups',
  consumer: 'Inspect consumers, reset their offsets, and skip or retry messages',
  lane: "Give a part of a consumer group's messages to a canary",
  client: 'Inspect connected clients',
  dlq: 'Inspect and resend dead letters',
  debug: 'Collect diagnostic data',
  cluster: 'Manage broker groups',
  raft: 'Manage the replicas of a broker group',
  config: 'Show and change broker settings at runtime',
  user: 'Manage users',
  acl: 'Manage the permissions of users',
  quota: 'Limit users, namespaces and topics',
  migrate: 'Migrate from Apache RocketMQ, with or without downtime',
  kubernetes: 'Steps that the Helm chart runs',
  bench: 'Run benchmarks',
};

const firstWords = (entries: readonly Entry[]): string[] => [
  ...new Set(entries.map(({ name }) => name.split(' ')[0]!)),
];

/** The words that can follow `raftmq`. */
export const TOP_COMMANDS: readonly Subcommand[] = firstWords(COMMANDS).map((name) => ({
  name,
  summary: FAMILIES[name] ?? COMMANDS.find((one) => one.name === name)!.summary,
}));

/** The commands in `raftmq --help`: one line for each section. */
export const OVERVIEW = Object.entries(SECTIONS)
  .map(([title, entries]) => `  ${title.padEnd(26)}${firstWords(entries).join(', ')}`)
  .join('\n');
