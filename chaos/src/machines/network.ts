import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Prng } from '@raftmq/base';
import { nowMs } from '../util/time.js';
import { type Switches } from './shim.js';

const HOST = '127.0.0.1';
/** The least that TCP on Linux waits before it sends a packet again; it doubles with each further loss. */
const RETRANSMIT_MS = 200;
const PACKET_BYTES = 1460;
/** On their way in one direction of one connection; beyond, the sender has to wait. */
const QUEUED_BYTES_MAX = 256 * 1024;

/** What is wrong with the way from one machine to another. */
export interface LinkFault {
  /** Nothing arrives until it is healed, not even the end of a connection. */
  readonly cut?: true;
  readonly delayMs?: number;
  /** Share of the packets. A program sees their loss as a wait. */
  readonly loss?: number;
  /** Of each connection. */
  readonly bytesPerSecond?: number;
  /** Share of the packets in the middle of which the connection breaks. */
  readonly resets?: number;
  /** Share of the packets of replication that have a bit flipped. */
  readonly flips?: number;
}

/** The part of a machine that the network uses. */
interface NetworkHost {
  readonly name: string;
  readonly ports: readonly number[];
  readonly switches: Switches;
  kill(): Promise<void>;
}

/** Carries all connections between machines: a relay for each machine and each port that it may call. */
export class Network {
  /** Packets that a fault had an effect on. */
  hits = 0;
  readonly #random: Prng;
  readonly #faults = new Map<string, LinkFault>();
  readonly #machines = new Set<NetworkHost>();
  readonly #relays: Server[] = [];

  constructor(random: Prng) {
    this.#random = random;
  }

  /** Before the machine starts. */
  async attach(machine: NetworkHost): Promise<void> {
    for (const other of this.#machines) {
      for (const port of other.ports) await this.#relay(machine, other, port);
      for (const port of machine.ports) await this.#relay(other, machine, port);
    }
    this.#machines.add(machine);
  }

  set(from: { name: string }, to: { name: string }, fault: LinkFault): void {
    this.#faults.set(`${from.name}>${to.name}`, fault);
  }

  heal(): void {
    this.#faults.clear();
  }

  /** Ends all machines. */
  async close(): Promise<void> {
    this.heal();
    await Promise.all([...this.#machines].map((machine) => machine.kill()));
    for (const relay of this.#relays) relay.close();
  }

  async #relay(from: NetworkHost, to: NetworkHost, port: number): Promise<void> {
    const options = { noDelay: true, allowHalfOpen: true };
    const relay = createServer(options, (caller) => {
      const callee = connect({ host: HOST, port, ...options });
      this.#carry(caller, callee, `${from.name}>${to.name}`, port === to.ports[0]);
      this.#carry(callee, caller, `${to.name}>${from.name}`, port === to.ports[0]);
    });
    await once(relay.listen(0, HOST), 'listening');
    this.#relays.push(relay);
    from.switches.divert(port, (relay.address() as AddressInfo).port);
  }

  #carry(source: Socket, sink: Socket, link: string, isReplication: boolean): void {
    let last = Promise.resolve();
    let queuedBytes = 0;
    source.on('data', (chunk) => {
      const sentMs = nowMs();
      if ((queuedBytes += chunk.length) > QUEUED_BYTES_MAX) source.pause();
      last = last.then(async () => {
        for (let at = 0; at < chunk.length && !sink.destroyed;) {
          const packet = chunk.subarray(at, this.#faults.has(link) ? at + PACKET_BYTES : undefined);
          at += packet.length;
          await this.#travel(link, sentMs, packet.length);
          await this.#arrive(link, packet, sink, isReplication);
        }
        if ((queuedBytes -= chunk.length) <= QUEUED_BYTES_MAX) source.resume();
      });
    });
    const end = (): void => {
      last = last.then(() => this.#travel(link, nowMs(), 0)).then(() => void sink.destroy());
    };
    source
      .on('error', () => undefined)
      .once('end', end)
      .once('close', end);
  }

  async #travel(link: string, sentMs: number, sizeBytes: number): Promise<void> {
    const fault = this.#faults.get(link);
    if (fault === undefined) return;
    const { cut = false, delayMs = 0, loss = 0, bytesPerSecond = Infinity } = fault;
    let dueMs = cut ? Infinity : sentMs + delayMs;
    for (let waitMs = RETRANSMIT_MS; this.#random.withProbability(loss); waitMs *= 2)
      dueMs += waitMs;
    dueMs = Math.max(dueMs, nowMs() + (sizeBytes * 1000) / bytesPerSecond);
    if (dueMs > nowMs()) this.hits++;
    while (this.#faults.has(link) && dueMs > nowMs())
      await sleep(Math.max(1, Math.min(20, dueMs - nowMs())));
  }

  async #arrive(link: string, packet: Buffer, sink: Socket, isReplication: boolean): Promise<void> {
    const { flips = 0, resets = 0 } = this.#faults.get(link) ?? {};
    const at = this.#random.integer(0, packet.length - 1);
    const isFlipped = isReplication && this.#random.withProbability(flips);
    const breaks = this.#random.withProbability(resets);
    if (isFlipped || breaks) this.hits++;
    if (isFlipped) packet[at]! ^= 1 << this.#random.integer(0, 7);
    await new Promise((resolve) => sink.write(breaks ? packet.subarray(0, at) : packet, resolve));
    if (breaks) sink.destroy();
  }
}
