import { type ReplicaProgress } from '@raftmq/client';
import { type Command, JSON_OPTION, tellChange } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { type Output } from '../output.js';

const NOTE_INTERVAL_MS = 2_000;
const TIMEOUT_MS_MAX = 3_600_000;
const DONE = { add: 'added', remove: 'removed', replace: 'replaced' } as const;
const FORM = 'REPLICA reads as a line of peers: id@raftHost:raftPort@grpcHost:grpcPort.';

/** `raftmq raft add`. */
export const raftAddCommand = changeCommand('add', {
  positionals: ['BROKER_GROUP', 'REPLICA', '[REPLICA]'],
  notes: [
    'Start each first, with an empty data directory, an id that the group never had, and --join true. It votes when it has caught up.',
    FORM,
  ],
});

/** `raftmq raft remove`. */
export const raftRemoveCommand = changeCommand('remove', {
  positionals: ['BROKER_GROUP', 'ID', '[ID]'],
  notes: [
    'A leader hands over first. The process ends by itself, and its id cannot be used again.',
  ],
});

/** `raftmq raft replace`. */
export const raftReplaceCommand = changeCommand('replace', {
  positionals: ['BROKER_GROUP', 'REPLICA'],
  notes: [
    'Start it first, with an empty data directory, the id of the lost one, and --join true.',
    FORM,
  ],
});

function changeCommand(
  kind: 'add' | 'remove' | 'replace',
  help: Required<Pick<Command, 'positionals' | 'notes'>>,
): Command {
  return {
    ...help,
    notes: ['When it is interrupted, run it again: it goes on.', ...help.notes],
    options: {
      timeout: {
        value: 'TIME',
        default: '30s',
        doc: 'how long it may stand still; copying takes as long as it takes',
      },
      ...ADMIN_OPTIONS,
      ...JSON_OPTION,
    },
    run: async ({ positionals: [group = '', ...replicas], options, output }) => {
      const timeoutMs = options.durationMs('timeout', 100, TIMEOUT_MS_MAX);
      const onProgress = progressNotes(output);
      const voters = await withAdmin(options, (admin) =>
        admin.replicas[kind]({ brokerGroup: group, replicas, timeoutMs, onProgress }),
      );
      const ids = replicas.map(idOf).join(' and ');
      tellChange(
        { options, output },
        `${DONE[kind]} ${ids}: the replicas of ${group} are ${voters.join(', ')}`,
        { group, voters },
      );
      if (voters.length % 2 === 0)
        output.note(
          `${voters.length} replicas survive no more failures than ${voters.length - 1}: add or remove one more`,
        );
      output.note(
        `Set "join": true for all replicas of ${group}, so that one that loses its disk waits for the others. No restart is needed.`,
      );
      return 0;
    },
  };
}

function idOf(replica: string): string {
  return replica.split('@')[0]!;
}

/** A line for each stage, and every few seconds while one lasts. */
function progressNotes(output: Output): (replica: string, progress: ReplicaProgress) => void {
  let last = { what: '', atMs: 0 };
  return (replica, { stage, entriesBehind }) => {
    const now = { what: `${replica} ${stage}`, atMs: performance.now() };
    if (now.what === last.what && now.atMs - last.atMs < NOTE_INTERVAL_MS) return;
    last = now;
    const lines = {
      waiting: 'waiting for a leader that can make the change',
      connecting: 'the leader connects to it',
      installing: 'it takes over the state of the leader',
      learning: `it gets the log, ${entriesBehind} entries to go`,
      committing: 'the group agrees on the change',
      done: 'done',
    };
    output.note(`replica ${idOf(replica)}: ${lines[stage]}`);
  };
}
