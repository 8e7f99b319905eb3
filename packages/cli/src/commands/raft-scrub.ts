import { type ReplicaScrub } from '@raftmq/client';
import { type Command, JSON_OPTION, printJson, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { bytesOf, type Output, sizeText, table, warnIncomplete, warnMissing } from '../output.js';

const NOTE_INTERVAL_MS = 2_000;
const TIMEOUT_MS_MAX = 3_600_000;

/** `raftmq raft scrub`. */
export const raftScrubCommand: Command = {
  positionals: ['[BROKER_GROUP]', '[ID]'],
  options: {
    rate: { value: 'SIZE', default: '64MiB', doc: 'the most that each replica reads per second' },
    timeout: {
      value: 'DURATION',
      default: '30s',
      doc: 'wait this long for a repair, or for a replica that stops responding; the scrub itself has no time limit',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Each replica reads its commit log, state store, ConsumeQueues and message index, and repairs the damage that it finds.',
    'The scrub continues if you interrupt the command. Run it again to follow the scrub, or to change its rate.',
    'The exit code is 1 if damage remains, or if a replica did not finish.',
  ],
  run: async ({ positionals: [brokerGroup, id], options, output }) => {
    if (id !== undefined && !/^\d{1,2}$/.test(id))
      throw new UsageError(`ID is "${id}"; it must be a node id from "raftmq raft status"`);
    const bytesPerSecond = bytesOf(options.text('rate'));
    if (bytesPerSecond === null)
      throw new UsageError(`--rate is "${options.text('rate')}"; it must be a size such as 16MiB`);
    const scrub = {
      brokerGroup,
      nodeId: id === undefined ? undefined : Number(id),
      bytesPerSecond,
      timeoutMs: options.durationMs('timeout', 0, TIMEOUT_MS_MAX),
      onProgress: progressNotes(output),
    };
    const report = await withAdmin(options, (admin) => admin.replicas.scrub(scrub));
    const { replicas, missing } = report;
    const heads = ['BROKER GROUP', 'ID', 'VERIFIED', 'RESULT', 'DAMAGE'];
    if (options.flag('json')) printJson(output, report);
    else for (const line of table(heads, replicas.map(rowOf))) output.data(line);
    warnMissing(output, missing);
    warnIncomplete(
      output,
      replicas
        .filter(({ state }) => state === 'failed')
        .filter((one) => !missing.some((group) => group.brokerGroup === one.brokerGroup))
        .map(
          (one) => `replica ${one.nodeId} of ${one.brokerGroup} was not scrubbed: ${one.failure}`,
        ),
    );
    if (!replicas.some(({ state }) => state === 'damaged')) return 0;
    output.note('Some damage is not repaired. Run "raftmq doctor" to see what to do.');
    return 1;
  },
};

function rowOf(replica: ReplicaScrub): (string | number)[] {
  const { brokerGroup, nodeId, verifiedBytes, state, damage } = replica;
  const parts = damage.map(
    ({ target, found, unrepaired }) =>
      `${target}: ${found} found, ${unrepaired === 0 ? 'repaired' : `${unrepaired} not repaired`}`,
  );
  const none = state === 'failed' ? 'unknown' : 'none';
  return [brokerGroup, nodeId, sizeText(verifiedBytes), state, parts.join('; ') || none];
}

/** Prints the progress of all replicas as one line, every few seconds if it has changed. */
function progressNotes(output: Output): (replicas: readonly ReplicaScrub[]) => void {
  let notedAtMs = performance.now();
  let noted = '';
  return (replicas) => {
    if (performance.now() - notedAtMs < NOTE_INTERVAL_MS) return;
    notedAtMs = performance.now();
    const total = (of: (replica: ReplicaScrub) => number): number =>
      replicas.reduce((sum, replica) => sum + of(replica), 0);
    const verifiedBytes = total((one) => one.verifiedBytes);
    const totalBytes = total((one) => Math.max(one.totalBytes, one.verifiedBytes));
    const finished = total(({ state }) => Number(state !== 'running'));
    const isRepairing = replicas.some(({ state }) => state === 'damaged');
    const line =
      `verified ${sizeText(verifiedBytes)} of about ${sizeText(totalBytes)}; ` +
      `${finished} of ${replicas.length} replicas finished${isRepairing ? '; waiting for a repair' : ''}`;
    if (line !== noted) output.note((noted = line));
  };
}
