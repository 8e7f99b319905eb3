/*
 * The process that carries all connections between machines, and applies the link faults. It does
 * nothing else, because servers cannot tell a blocked relay from a partition. Started by network.ts.
 */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { createPrng, type Prng } from '@raftmq/base';
import { HistoryWriter } from '../history/files.js';
import { nowMs, watchForStalls } from '../util/time.js';
import { type LinkFault, type RelayRequest } from './network.js';

const HOST = '127.0.0.1';
/** The minimum TCP retransmission timeout on Linux. It doubles with each further loss. */
const RETRANSMIT_MS = 200;
const PACKET_BYTES = 1460;
/** Bytes in flight per direction of a connection. Above this limit the sender is paused. */
const QUEUED_BYTES_MAX = 256 * 1024;
/** About half of a leader's lease. */
const STALL_MS_MIN = 500;

class Relay {
  /** The number of packets that a fault has affected since the links were last healed. */
  #hits = 0;
  readonly #random: Prng;
  readonly #faults = new Map<string, LinkFault>();

  constructor(random: Prng) {
    this.#random = random;
  }

  async handle(request: RelayRequest): Promise<number> {
    if (request.kind === 'listen') return this.#listen(request);
    if (request.kind === 'set') {
      for (const [from, to] of request.links) this.#faults.set(`${from}>${to}`, request.fault);
      return 0;
    }
    const hits = this.#hits;
    this.#faults.clear();
    this.#hits = 0;
    return hits;
  }

  async #listen(request: RelayRequest & { kind: 'listen' }): Promise<number> {
    const { from, to, port, isReplication } = request;
    const options = { noDelay: true, allowHalfOpen: true };
    const server = createServer(options, (caller) => {
      const callee = connect({ host: HOST, port, ...options });
      this.#carry(caller, callee, `${from}>${to}`, isReplication);
      this.#carry(callee, caller, `${to}>${from}`, isReplication);
    });
    await once(server.listen(0, HOST), 'listening');
    return (server.address() as AddressInfo).port;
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
    if (dueMs > nowMs()) this.#hits++;
    while (this.#faults.has(link) && dueMs > nowMs())
      await sleep(Math.max(1, Math.min(20, dueMs - nowMs())));
  }

  async #arrive(link: string, packet: Buffer, sink: Socket, isReplication: boolean): Promise<void> {
    const { flips = 0, resets = 0 } = this.#faults.get(link) ?? {};
    const at = this.#random.integer(0, packet.length - 1);
    const isFlipped = isReplication && this.#random.withProbability(flips);
    const breaks = this.#random.withProbability(resets);
    if (isFlipped || breaks) this.#hits++;
    if (isFlipped) packet[at]! ^= 1 << this.#random.integer(0, 7);
    await new Promise((resolve) => sink.write(breaks ? packet.subarray(0, at) : packet, resolve));
    if (breaks) sink.destroy();
  }
}

const [seed, historyDirectory] = process.argv.slice(2) as [string, string];
const relay = new Relay(createPrng(Number(seed)).fork('network'));
const history = new HistoryWriter(historyDirectory, 'relay');
watchForStalls(STALL_MS_MIN, (span) => history.add({ op: 'relay-blocked', ...span }));
let last: Promise<unknown> = Promise.resolve();
process.on('message', (request: RelayRequest) => {
  last = last.then(async () => process.send!(await relay.handle(request)));
});
process.once('disconnect', () => process.exit());
