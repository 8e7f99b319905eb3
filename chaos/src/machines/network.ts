import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Prng } from '@raftmq/base';
import { nowMs } from '../util/time.js';
import { type Switches } from './shim.js';

const HOST = '127.0.0.1';
/** The minimum TCP retransmission timeout on Linux. It doubles with each further loss. */
const RETRANSMIT_MS = 200;
const PACKET_BYTES = 1460;
/** Bytes in flight per direction of a connection. Above this limit the sender is paused. */
const QUEUED_BYTES_MAX = 256 * 1024;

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

/** The part of a machine that the network uses. */
interface NetworkHost {
  readonly name: string;
  readonly ports: readonly number[];
  readonly switches: Switches;
  kill(): Promise<void>;
}

/** Proxies all connections between machines, with one relay per caller and port. */
export class Network {
  /** The number of packets that a fault has affected. */
  hits = 0;
  readonly #random: Prng;
  readonly #faults = new Map<string, LinkFault>();
  readonly #machines = new Set<NetworkHost>();
  readonly #relays: Server[] = [];

  constructor(random: Prng) {
    this.#random = random;
  }

  /** Must be called before the machine starts. */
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

  /** Kills all machines and closes the relays. */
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
          await this.#travel(link, sentMs, packet.length, isReplication);
          await this.#arrive(link, packet, sink, isReplication);
        }
        if ((queuedBytes -= chunk.length) <= QUEUED_BYTES_MAX) source.resume();
      });
    });
    const end = (): void => {
      last = last
        .then(() => this.#travel(link, nowMs(), 0, isReplication))
        .then(() => void sink.destroy());
    };
    source
      .on('error', () => undefined)
      .once('end', end)
      .once('close', end);
  }

  async #travel(
    link: string,
    sentMs: number,
    sizeBytes: number,
    isReplication: boolean,
  ): Promise<void> {
    const fault = this.#faults.get(link);
    if (fault === undefined || (fault.onlyReplication === true && !isReplication)) return;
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
