import { hostname } from 'node:os';
import { errorText, LogRateLimiter, PeriodicTask, type Clock, type Logger } from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type RaftStatus } from '@raftmq/raft';
import { readWitness, type NodeSettings } from '../../config/node-settings.js';

/** In the Raft handshake, a witness sends this and its machine where a replica has its client address. */
export const WITNESS_ON = 'witness on ';

const ADD_INTERVAL_MS = 500;
const LOG_INTERVAL_MS = 30_000;

/** The name by which a witness and a replica compare their machines. */
export function machineOf({ machineName }: Pick<NodeSettings, 'machineName'>): string {
  return machineName || hostname();
}

export interface WitnessWatchOptions {
  readonly settings: NodeSettings;
  readonly status: () => RaftStatus;
  /** See `RaftDriver.lacksReplicas`. */
  readonly lacksReplicas: () => boolean;
  readonly removed: () => readonly number[];
  /** As `raftmq raft add`. */
  readonly add: (replica: string) => Promise<unknown>;
  /** The machine that the witness named when it last connected; '' if it has not. */
  readonly witnessMachine: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Adds the witness that `peers` lists to a new broker group, and reports the health of a witness. */
export class WitnessWatch {
  readonly #options: WitnessWatchOptions;
  /** The item of `peers`; undefined if there is none, or it has been added. */
  #listed: string | undefined;
  readonly #task: PeriodicTask;

  constructor(options: WitnessWatchOptions) {
    const { settings, clock, logger } = options;
    const limiter = new LogRateLimiter(LOG_INTERVAL_MS);
    this.#options = options;
    this.#listed = settings.peers.find((item) => readWitness(item) !== null);
    this.#task = new PeriodicTask({
      clock,
      intervalMs: ADD_INTERVAL_MS,
      run: () => this.#add(),
      onError: (error) => {
        if (limiter.pass(clock.monotonicMs()) !== null)
          logger.warn({ reason: errorText(error) }, 'witness cannot be added yet');
      },
    });
  }

  start(): void {
    if (this.#listed !== undefined) this.#task.start();
  }

  stop(): void {
    this.#task.stop();
  }

  *findings(): Iterable<HealthFinding> {
    const { settings, status, witnessMachine } = this.#options;
    const { id, role, members, witness } = status();
    const nodeId = witness?.id ?? readWitness(this.#listed ?? '')?.nodeId;
    if (nodeId === undefined) return;
    if (role === 'leader' && witness?.isActive !== true)
      yield finding(
        'witness-inactive',
        { nodeId },
        `witness ${nodeId} does not respond or is not admitted yet, so the broker group stops if a replica fails`,
        'start the witness and both replicas, and read their logs',
      );
    if (witness === null) return;
    const machine = machineOf(settings);
    if (witnessMachine() === machine)
      yield finding(
        'witness-shares-machine',
        { machine },
        `it shares the machine ${machine} with its witness, so the broker group stops if that machine fails`,
        'move the witness to a third machine; if this is another machine with the same host name, set machineName',
      );
    const otherId = members.find((member) => member.id !== id)!.id;
    if (this.#options.lacksReplicas())
      yield finding(
        'too-few-in-sync',
        { otherId },
        `sends are refused, because minInSyncReplicas is 2 and replica ${otherId} is not in sync`,
        `start replica ${otherId} or let it catch up. To accept one copy, run "raftmq config set minInSyncReplicas 1"`,
        true,
      );
    if (witness.soleId === id)
      yield finding(
        'sole-copy',
        { nodeId: id, otherId },
        `only replica ${id} has the newest messages, and replica ${otherId} cannot take over`,
        `start replica ${otherId} or let it catch up, and keep replica ${id} and the witness running`,
      );
  }

  async #add(): Promise<void> {
    const { status, removed, add } = this.#options;
    const { writable, witness, membersCommitted } = status();
    const isRemoved = removed().includes(readWitness(this.#listed!)!.nodeId);
    if (writable && membersCommitted && (witness !== null || isRemoved)) {
      this.#listed = undefined;
      this.stop();
    } else if (writable && witness === null) await add(this.#listed!);
  }
}
