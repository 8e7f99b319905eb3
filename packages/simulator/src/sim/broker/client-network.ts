import { isMqError, type Prng } from '@raftmq/base';
import { type MessagingService } from '@raftmq/broker/internal';
import { type SimEvent } from '../event-heap.js';
import { type SimNode } from '../cluster/node.js';
import { type World } from '../world.js';
import { type BrokerApplication } from './broker-application.js';

export type BrokerNode = SimNode<BrokerApplication>;

/** What a client learns of its call. `refused`: it had no effect and never will; `unknown`: nobody can tell. */
export type CallOutcome<T> =
  | { readonly kind: 'ok'; readonly value: T }
  | { readonly kind: 'refused'; readonly code: string }
  | { readonly kind: 'unknown' };

interface ClientTimes {
  readonly latencyMs: number;
  readonly timeoutMs: number;
  /** Share of answers that get lost. */
  readonly responseLoss: number;
}

export interface ClientCall<T> {
  readonly label: string;
  readonly run: (messaging: MessagingService, signal: AbortSignal) => Promise<T>;
  /** On top of the client's timeout. */
  readonly timeoutMs?: number;
}

interface OpenCall {
  readonly label: string;
  readonly lost: () => void;
  /** The server works on it. */
  running: boolean;
}

/** Share of calls that are held back on their way. */
const HELD_BACK = 0.03;

/** Carries calls from simulated clients to the messaging service of a node, and answers back: late, or never. */
export class ClientNetwork {
  readonly #world: World;
  readonly #random: Prng;
  readonly #held: Prng;
  #times: ClientTimes;
  readonly #open = new Map<BrokerNode, Set<OpenCall>>();

  constructor(world: World, random: Prng, times: ClientTimes) {
    this.#world = world;
    this.#random = random;
    this.#held = random.fork('held back');
    this.#times = times;
  }

  /** Nothing is lost from here on. */
  heal(): void {
    this.#times = { ...this.#times, responseLoss: 0 };
  }

  /** Calls that one of the servers has not answered: their labels. */
  running(nodes: readonly BrokerNode[]): string[] {
    const calls = nodes.flatMap((node) => [...(this.#open.get(node) ?? [])]);
    return calls.flatMap(({ running, label }) => (running ? [label] : []));
  }

  /** A process ended: its clients see the end of their connections. */
  nodeDied(node: BrokerNode): void {
    const calls = this.#open.get(node);
    if (calls === undefined) return;
    this.#open.delete(node);
    for (const call of calls) call.lost();
  }

  call<T>(node: BrokerNode, call: ClientCall<T>): Promise<CallOutcome<T>> {
    return new Promise((resolve) => {
      let settled = false;
      const controller = new AbortController();
      const settle = (outcome: CallOutcome<T>): void => {
        if (settled) return;
        settled = true;
        timeout.run = null;
        resolve(outcome);
      };
      const { latencyMs, timeoutMs } = this.#times;
      const timeout: SimEvent = this.#later(timeoutMs + (call.timeoutMs ?? 0), () => {
        const simProcess = node.simProcess;
        if (simProcess !== null)
          this.#world.schedule(latencyMs, simProcess, 'client gone', () => controller.abort());
        settle({ kind: 'unknown' });
      });
      const heldMs = this.#heldBackMs(call);
      this.#later(this.#latency() + heldMs, () =>
        this.#arrive(node, call, controller.signal, heldMs > 0 ? () => undefined : settle),
      );
    });
  }

  /**
   * Now and then a replica that passes a call on holds it back, and its connection breaks: the client calls again, and
   * the first call arrives after that one. Not those that wait for messages: what they are given has to reach somebody.
   */
  #heldBackMs({ timeoutMs: giveUpAfterMs }: ClientCall<unknown>): number {
    const { responseLoss, timeoutMs } = this.#times;
    if (responseLoss === 0 || giveUpAfterMs !== undefined || !this.#held.withProbability(HELD_BACK))
      return 0;
    return this.#held.next() * 2 * timeoutMs;
  }

  #arrive<T>(
    node: BrokerNode,
    call: ClientCall<T>,
    signal: AbortSignal,
    settle: (outcome: CallOutcome<T>) => void,
  ): void {
    const { simProcess } = node;
    if (simProcess === null || !node.serving) {
      this.#later(this.#latency(), () => settle({ kind: 'refused', code: 'NOT_CONNECTED' }));
      return;
    }
    const open: OpenCall = {
      label: call.label,
      lost: () => void this.#later(this.#latency(), () => settle({ kind: 'unknown' })),
      running: false,
    };
    const calls = this.#open.get(node) ?? new Set<OpenCall>();
    this.#open.set(node, calls.add(open));
    const respond = (outcome: CallOutcome<T>): void => {
      if (!simProcess.alive) return;
      calls.delete(open);
      if (this.#random.withProbability(this.#times.responseLoss)) return;
      this.#later(this.#latency(), () => settle(outcome));
    };
    // Through the process's own queue: a stopped process finds the request when it goes on.
    this.#world.schedule(0, simProcess, call.label, () => {
      const application = node.application;
      if (application === null || !node.serving)
        return respond({ kind: 'refused', code: 'NOT_CONNECTED' });
      open.running = true;
      call.run(application.messaging, signal).then(
        (value) => respond({ kind: 'ok', value }),
        (error: unknown) => respond(this.#failure(call.label, error)),
      );
    });
  }

  #failure(label: string, error: unknown): { kind: 'refused'; code: string } | { kind: 'unknown' } {
    if (!isMqError(error)) {
      const stack =
        typeof error === 'object' && error !== null && 'stack' in error
          ? String(error.stack)
          : String(error);
      this.#world.report('no-crash', `${label} failed in an unexpected way: ${stack}`);
      return { kind: 'unknown' };
    }
    return error.code === 'REQUEST_TIMEOUT'
      ? { kind: 'unknown' }
      : { kind: 'refused', code: error.code };
  }

  #latency(): number {
    return this.#times.latencyMs * (0.5 + this.#random.next());
  }

  #later(delayMs: number, run: () => void): SimEvent {
    return this.#world.schedule(delayMs, null, 'client', run);
  }
}
