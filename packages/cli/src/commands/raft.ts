import { setTimeout as pause } from 'node:timers/promises';
import { formatDuration } from '@raftmq/base';
import { type Promotion, type RaftGroupStatus, type RaftReplicaStatus } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange, printJson, UsageError } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { timeText } from '../message-text.js';
import { counted, printable, REFUSING_ROLE, table, warnMissing } from '../output.js';

const DIGEST_LENGTH_SHOWN = 12;
const EXIT_MUST_NOT_STOP = 3;
const STOP_POLL_MS = 500;
const DAY_MS = 86_400_000;

/** `raftmq raft status`. */
export const raftStatusCommand: Command = {
  positionals: [],
  options: { ...ADMIN_OPTIONS, ...JSON_OPTION },
  notes: ['Replicas with the same applied index must have the same state digest.'],
  run: async ({ options, output }) => {
    const groups = await withAdmin(options, (admin) => admin.cluster.raftStatus());
    if (options.flag('json')) return printJson(output, { groups });
    const rows = groups.flatMap((group) => [
      ...group.replicas.map((replica) => [
        group.group,
        group.term,
        replica.id,
        roleOf(replica, group),
        ...[replica.lastIndex, replica.commitIndex, replica.appliedIndex].map((index) =>
          index < 0 ? '-' : index,
        ),
        replica.digest.slice(0, DIGEST_LENGTH_SHOWN),
      ]),
      ...witnessRows(group),
    ]);
    const heads = ['BROKER GROUP', 'TERM', 'ID', 'ROLE', 'LAST', 'COMMITTED', 'APPLIED', 'DIGEST'];
    for (const line of table(heads, rows)) output.data(line);
    for (const { group, replicas } of groups)
      for (const { id, refusal } of replicas)
        if (refusal !== undefined)
          output.note(printable(`replica ${id} of ${group} refuses this client: ${refusal}`));
    return 0;
  },
};

function witnessRows({ group, term, witness }: RaftGroupStatus): (string | number)[][] {
  if (witness === undefined) return [];
  const roles = { active: 'witness', connected: 'witness (waiting)', down: 'down (witness)' };
  return [[group, term, witness.id, roles[witness.state], '-', '-', '-', '']];
}

function roleOf(replica: RaftReplicaStatus, { pairMode, witness }: RaftGroupStatus): string {
  const { up, learner, pairRole, recovery, installedBytes, missingArchiveFiles } = replica;
  if (replica.refusal !== undefined) return REFUSING_ROLE;
  const role = pairRole ?? replica.role;
  if (!up && pairRole !== undefined) return `down (${pairRole})`;
  const notes = learner ? ['learner'] : [];
  if (witness?.soleId === replica.id) notes.push('only copy of the newest messages');
  if (missingArchiveFiles !== undefined)
    notes.push(`lacks ${counted(missingArchiveFiles, 'archive file')} with older messages`);
  if (!up) return notes.length === 0 ? 'down' : `down (${notes.join(', ')})`;
  if (pairRole === 'master')
    notes.push(replica.role === 'leader' ? (pairMode ?? '') : 'not serving');
  if (replica.superseded) notes.push('old master, not yet rejoined');
  // The replicas of a new broker group report the same state while they wait for each other.
  const kind = recovery === 'lost-disk' ? 'new, or lost its disk' : recovery;
  if (kind !== undefined && !learner) notes.push(`recovering: ${kind}`);
  if (replica.heldAddress !== undefined) notes.push(`holds ${replica.heldAddress}`);
  if (installedBytes !== undefined) notes.push(`installing: ${installedBytes} bytes`);
  return notes.length === 0 ? role : `${role} (${notes.join(', ')})`;
}

/** `raftmq raft elections`. */
export const raftElectionsCommand: Command = {
  positionals: [],
  options: {
    'broker-group': { value: 'NAME', doc: 'only this broker group' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'NO LEADER is the time without a leader, as the replicas measured it. Clients can pause for longer, until they reach a running replica. Each replica keeps its last 256 elections on disk.',
  ],
  run: async ({ options, output }) => {
    const name = options.text('broker-group');
    const {
      leaderChanges,
      nodes,
      missing: down,
    } = await withAdmin(options, (admin) => admin.cluster.diagnose());
    const names = new Set(nodes.map(({ brokerGroup }) => brokerGroup));
    if (name !== '' && !names.has(name))
      throw new UsageError(
        `--broker-group is "${name}"; it must be one of ${[...names].join(', ')}`,
      );
    const isWanted = (one: { brokerGroup: string }): boolean =>
      name === '' || one.brokerGroup === name;
    const elections = leaderChanges.filter(isWanted);
    const missing = down.filter(isWanted);
    warnMissing(output, missing);
    if (options.flag('json')) return printJson(output, { elections, missing });
    const rows = elections.map((election) => [
      timeText(election.electedAtMs),
      election.brokerGroup,
      election.term,
      election.leaderId,
      election.previousId < 0 ? '-' : election.previousId,
      election.downtimeMs === null ? '-' : formatDuration(election.downtimeMs),
      election.cause,
    ]);
    const heads = ['TIME', 'BROKER GROUP', 'TERM', 'LEADER', 'PREVIOUS', 'NO LEADER', 'CAUSE'];
    for (const line of table(heads, rows)) output.data(line);
    return 0;
  },
};

/** `raftmq raft may-stop`. */
export const raftMayStopCommand: Command = {
  positionals: ['BROKER_GROUP', 'ID'],
  options: {
    wait: { value: 'DURATION', default: '0s', doc: 'wait this long until the replica may stop' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The exit code is 0 if the replica may stop, and 3 if it must not. A replica may also stop if it is the only one, or if its broker group has no quorum to keep.',
    'The result reserves nothing. If several replicas can be stopped at the same time, set maxStopWaitMs on the brokers.',
  ],
  run: async ({ positionals: [brokerGroup = '', id = ''], options, output, signal }) => {
    if (!/^\d{1,2}$/.test(id))
      throw new UsageError(`ID is "${id}"; it must be a node id from "raftmq raft status"`);
    const replica = { brokerGroup, nodeId: Number(id) };
    const endMs = performance.now() + options.durationMs('wait', 0, DAY_MS);
    const reason = await withAdmin(options, async (admin) => {
      for (let printed = ''; ; await pause(STOP_POLL_MS, undefined, { signal })) {
        const found = await admin.replicas.checkStop(replica);
        if (found === null || performance.now() >= endMs) return found;
        if (found !== printed) output.note(`waiting: ${(printed = found)}`);
      }
    });
    const verdict = reason === null ? 'may stop' : `must not stop: ${reason}`;
    const result = { ...replica, mayStop: reason === null, reason };
    printChange({ options, output }, `replica ${id} of ${brokerGroup} ${verdict}`, result);
    return reason === null ? 0 : EXIT_MUST_NOT_STOP;
  },
};

/** `raftmq raft transfer`. */
export const raftTransferCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: {
    to: { value: 'ID', doc: 'the new leader; by default the most up-to-date follower' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  run: async ({ positionals, options, output }) => {
    const group = positionals[0]!;
    const target = options.has('to') ? options.integer('to', 0, 31) : undefined;
    await withAdmin(options, (admin) =>
      admin.brokerGroups.transferLeadership(group, { to: target }),
    );
    printChange({ options, output }, `the leadership of ${group} was transferred`, { group });
    return 0;
  },
};

/** `raftmq raft promote`. */
export const raftPromoteCommand: Command = {
  positionals: ['BROKER_GROUP'],
  options: {
    'dry-run': { doc: 'only check the slave, and report what could be lost' },
    'allow-message-loss': { doc: 'promote a slave that lacks confirmed messages' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Refused while the master is alive, and without --allow-message-loss if the slave is known to lack confirmed messages. When the old master starts again, it sets its data aside and becomes the slave.',
  ],
  run: async ({ positionals: [group = ''], options, output }) => {
    const dryRun = options.flag('dry-run');
    const request = { brokerGroup: group, allowMessageLoss: options.flag('allow-message-loss') };
    const promotion = await withAdmin(options, async ({ replicas }) => {
      const plan = await replicas.promote({ ...request, dryRun: true });
      if (!options.flag('json')) for (const line of lossLines(plan)) output.data(line);
      if (dryRun) return plan;
      await confirm({ options, output }, `promote the slave of ${group}`, () =>
        options.flag('json') ? lossLines(plan) : [],
      );
      return replicas.promote(request);
    });
    const { nodeId, synchronous } = promotion;
    printChange(
      { options, output },
      `replica ${nodeId} ${dryRun ? 'can be promoted to' : 'is now'} the master of ${group}`,
      { group, promoted: !dryRun, ...promotion },
    );
    if (synchronous && !dryRun)
      output.note(
        'Sends are stored, but get SLAVE_NOT_AVAILABLE until the old master or a new machine has joined as the slave.',
      );
    return 0;
  },
};

function lossLines(plan: Promotion): readonly string[] {
  const { nodeId, oldMasterId, lastIndex, lastStoredAtMs, synchronous, logUnverified } = plan;
  let messages = 'The master was asynchronous: this can include messages that got SEND_OK.';
  if (synchronous && logUnverified)
    messages =
      'The slave lost power before its last flush: this can include messages that got SEND_OK.';
  else if (synchronous)
    messages =
      'The master was synchronous: this includes no message that got SEND_OK, unless you have since restarted it as ASYNC_MASTER or given it another slave.';
  return [
    `Slave ${nodeId} has the log through entry ${lastIndex}, stored at ${timeText(lastStoredAtMs)}.`,
    `Whatever master ${oldMasterId} stored after that is lost: messages, consumer offsets and configuration changes.`,
    messages,
    ...(plan.missingArchiveFiles === 0
      ? []
      : [
          `The slave lacks ${counted(plan.missingArchiveFiles, 'archive file')} with older messages that got SEND_OK. They are unavailable until master ${oldMasterId} returns with its disk.`,
        ]),
  ];
}
