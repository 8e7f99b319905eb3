import { fork, type ChildProcess } from 'node:child_process';
import { on, once } from 'node:events';
import { type Switches } from './shim.js';

/** A fault on the one-way link from one machine to another. */
export interface LinkFault {
  /** Nothing arrives until the link is healed, not even the close of a connection. */
  readonly cut?: true;
  readonly delayMs?: number;
  /** The packet loss probability. Programs see a lost packet as a delay. */
  readonly loss?: number;
  /** The bandwidth of each connection. */
  readonly bytesPerSecond?: number;
  /** The probability that the connection is reset in the middle of a packet. */
  readonly resets?: number;
  /** The probability that a replication packet has a flipped bit. */
  readonly flips?: number;
  /** The fault spares all connections other than those of Raft. */
  readonly onlyReplication?: true;
}

/** The one-way link from one machine to another. */
export type Link = readonly [from: { readonly name: string }, to: { readonly name: string }];

/**
 * The relay responds to these in order, with a number: the port on which it listens, or for `heal`,
 * the packets that faults have affected.
 */
export type RelayRequest =
  | { kind: 'listen'; from: string; to: string; port: number; isReplication: boolean }
  | { kind: 'set'; links: (readonly [string, string])[]; fault: LinkFault }
  | { kind: 'heal' };

/** The part of a machine that the network uses. */
interface NetworkHost {
  readonly name: string;
  readonly ports: readonly number[];
  readonly switches: Pick<Switches, 'divert'>;
  kill(): Promise<void>;
}

/** The test runner's handle on the relay process (relay.ts), which has one port per caller and port. */
export class Network {
  readonly #machines = new Set<NetworkHost>();
  readonly #relay: ChildProcess;
  readonly #responses: AsyncIterator<unknown[]>;
  readonly #ended: Promise<unknown>;

  /** @param program the bundle of relay.ts */
  constructor(program: string, seed: number, historyDirectory: string) {
    // Detached like the servers: Linux divides the CPU time among sessions, and the session of the
    // test runner may be busy with other programs.
    this.#relay = fork(program, [`${seed}`, historyDirectory], { detached: true, execArgv: [] });
    this.#responses = on(this.#relay, 'message', { close: ['exit'] });
    this.#ended = once(this.#relay, 'exit');
  }

  /** Must be called before the machine starts. */
  async attach(machine: NetworkHost): Promise<void> {
    for (const other of this.#machines) {
      for (const port of other.ports) await this.#divert(machine, other, port);
      for (const port of machine.ports) await this.#divert(other, machine, port);
    }
    this.#machines.add(machine);
  }

  /** Resolves when the fault is in effect. */
  async set(links: readonly Link[], fault: LinkFault): Promise<void> {
    await this.#call({
      kind: 'set',
      links: links.map(([from, to]) => [from.name, to.name]),
      fault,
    });
  }

  /**
   * Removes all faults.
   * @returns the number of packets that they have affected
   */
  heal(): Promise<number> {
    return this.#call({ kind: 'heal' });
  }

  /** Kills all machines and ends the relay. */
  async close(): Promise<void> {
    await Promise.all([...this.#machines].map((machine) => machine.kill()));
    if (this.#relay.connected) this.#relay.disconnect();
    await this.#ended;
  }

  async #divert(from: NetworkHost, to: NetworkHost, port: number): Promise<void> {
    const link = { from: from.name, to: to.name, isReplication: port === to.ports[0] };
    from.switches.divert(port, await this.#call({ kind: 'listen', port, ...link }));
  }

  async #call(request: RelayRequest): Promise<number> {
    this.#relay.send(request, () => undefined);
    const response = await this.#responses.next();
    if (response.done === true) throw new Error('the relay of the connections has exited');
    return response.value[0] as number;
  }
}
