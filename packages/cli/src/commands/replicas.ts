import { type ReplicaProgress } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { lostFailover } from '../lost-failover.js';
import { counted, sizeText, type Output } from '../output.js';

const NOTE_INTERVAL_MS = 2_000;
const TIMEOUT_MS_MAX = 3_600_000;
const DONE = { add: 'added', remove: 'removed', replace: 'replaced' } as const;
const ARCHIVE_NOTE =
  'The command does not wait for archive files. It says how many the replica still lacks; run it again to check.';
const FORM =
  'REPLICA has the format of an entry of the peers setting: id@raftHost:raftPort@grpcHost:grpcPort. For mqbroker without --enable-proxy, grpcPort is its listenPort.';

type LackedArchive = NonNullable<ReplicaProgress['lackedArchive']>;

/** `raftmq raft add`. */
export const raftAddCommand = changeCommand('add', {
  positionals: ['BROKER_GROUP', 'REPLICA', '[REPLICA]'],
  notes: [
    'First start each new replica with an empty data directory, a node ID that the broker group has never used, and --join true. It becomes a voter once it has caught up.',
    'To give two replicas or a master-slave pair automatic failover, start "raftmq witness", and add it as id@host:port@witness.',
    ARCHIVE_NOTE,
    FORM,
  ],
});

/** `raftmq raft remove`. */
export const raftRemoveCommand = changeCommand('remove', {
  positionals: ['BROKER_GROUP', 'ID', '[ID]'],
  notes: [
    'A leader transfers its leadership first. The removed process exits, and its node ID cannot be reused.',
    'If one failure could stop the broker group afterward, as without its witness or its third replica, the command asks first.',
  ],
});

/** `raftmq raft replace`. */
export const raftReplaceCommand = changeCommand('replace', {
  positionals: ['BROKER_GROUP', 'REPLICA'],
  notes: [
    'First start the new replica with an empty data directory, the node ID of the lost replica, and --join true.',
    ARCHIVE_NOTE,
    FORM,
  ],
});

function changeCommand(
  kind: 'add' | 'remove' | 'replace',
  help: Required<Pick<Command, 'positionals' | 'notes'>>,
): Command {
  return {
    ...help,
    notes: ['If the command is interrupted, run it again to resume.', ...help.notes],
    options: {
      timeout: {
        value: 'DURATION',
        default: '30s',
        doc: 'fail after this long without progress; copying itself has no time limit',
      },
      ...(kind !== 'add' && {
        'allow-message-loss': {
          doc: 'proceed although the replica may have the only copy of some messages',
        },
        ...YES_OPTION,
      }),
      ...ADMIN_OPTIONS,
      ...JSON_OPTION,
    },
    run: async ({ positionals: [group = '', ...replicas], options, output }) => {
      const timeoutMs = options.durationMs('timeout', 100, TIMEOUT_MS_MAX);
      const allowMessageLoss = kind !== 'add' && options.flag('allow-message-loss');
      const ids = replicas.map(idOf).join(' and ');
      const losses = allowMessageLoss
        ? [
            'the messages of which no other replica has a copy. Without --allow-message-loss, the command names their archive files',
          ]
        : [];
      const printProgress = progressNotes(output);
      /** By node ID; null if it is unknown. */
      const lackedArchive: Record<string, LackedArchive | null> = {};
      const record = (replica: string, progress: ReplicaProgress): void => {
        if (kind !== 'remove' && !isWitness(replica))
          lackedArchive[idOf(replica)] = progress.lackedArchive ?? null;
      };
      const voters = await withAdmin(options, async (admin) => {
        if (kind === 'remove' && !options.flag('yes')) {
          const statuses = await admin.cluster.raftStatus({ digest: false });
          const status = statuses.find((one) => one.group === group);
          if (status !== undefined) losses.push(...lostFailover(status, replicas.map(Number)));
        }
        if (losses.length > 0)
          await confirm({ options, output }, `${kind} member ${ids} of ${group}`, () => losses);
        const change = { brokerGroup: group, replicas, timeoutMs, allowMessageLoss };
        const onProgress = (replica: string, progress: ReplicaProgress): void => {
          record(replica, progress);
          printProgress(replica, progress);
        };
        const voters = await admin.replicas[kind]({ ...change, onProgress });
        // The first replica has fetched more while the second one caught up.
        if (kind === 'add' && replicas.length > 1)
          await admin.replicas.add({ ...change, onProgress: record });
        return voters;
      });
      printChange(
        { options, output },
        `${DONE[kind]} ${replicas.every(isWitness) ? 'witness ' : ''}${ids}: the replicas of ${group} are ${voters.join(', ')}`,
        { group, voters, ...(kind !== 'remove' && { lackedArchive }) },
      );
      for (const [id, lacked] of Object.entries(lackedArchive))
        output.note(archiveSummary(id, lacked));
      if (replicas.some(isWitness))
        output.note(
          `${group} now fails over by itself. While one replica is down, the other acknowledges sends with one copy, unless minInSyncReplicas is 2. Without a floating address or a load balancer, remoting clients need up to a minute to find a new leader.`,
        );
      else if (voters.length % 2 === 0 && kind !== 'replace')
        output.note(
          `${voters.length} replicas survive no more failures than ${voters.length - 1}: add or remove one more${voters.length === 2 ? ', or add a witness' : ''}`,
        );
      output.note(
        `Set "join": true (join=true in broker.conf) for all replicas of ${group}, so that a replica that loses its disk waits for the others. No restart is needed.`,
      );
      return 0;
    },
  };
}

function isWitness(replica: string): boolean {
  return replica.endsWith('@witness');
}

function idOf(replica: string): string {
  return replica.split('@')[0]!;
}

function lackText({ files, sizeBytes }: LackedArchive): string {
  if (files === 0) return 'lacks no archive file';
  return `still lacks ${counted(files, 'archive file')} (${sizeText(sizeBytes)})`;
}

function archiveSummary(id: string, lacked: LackedArchive | null): string {
  const advice = 'Keep the other replicas running, and run this command again to check.';
  if (lacked === null)
    return `it is unknown whether replica ${id} has all archive files. ${advice}`;
  const state = `replica ${id} ${lackText(lacked)}`;
  return lacked.files === 0 ? state : `${state}, which it fetches in the background. ${advice}`;
}

/** Prints a line for each stage, and repeats it every few seconds while the stage lasts. */
function progressNotes(output: Output): (replica: string, progress: ReplicaProgress) => void {
  let last = { what: '', atMs: 0 };
  return (replica, { stage, entriesBehind, lackedArchive, warning }) => {
    if (warning !== undefined) output.note(`warning: ${warning}`);
    const now = { what: `${replica} ${stage}`, atMs: performance.now() };
    if (now.what === last.what && now.atMs - last.atMs < NOTE_INTERVAL_MS) return;
    last = now;
    const lines = {
      waiting: 'waiting for a leader that can make the change',
      connecting: 'the leader is connecting',
      installing: 'installing a snapshot from the leader',
      learning: `catching up, ${entriesBehind} entries behind`,
      committing: 'committing the membership change',
      done: 'the membership is changed',
    };
    const archive = lackedArchive && stage !== 'done' ? `; ${lackText(lackedArchive)}` : '';
    output.note(
      `${isWitness(replica) ? 'witness' : 'replica'} ${idOf(replica)}: ${lines[stage]}${archive}`,
    );
  };
}
