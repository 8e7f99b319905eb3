import { once } from 'node:events';
import { createServer } from 'node:net';
import { MqError, listen } from '@raftmq/base';
import { brokerDefaults } from '@raftmq/protocol';

/** The ports of one broker of a development cluster. */
export interface BrokerPorts {
  readonly grpc: number;
  /** Its VIP port is kept free, too. */
  readonly remoting: number;
  readonly raft: number;
  readonly metrics: number;
}

/** Says whether a port of this host can be listened on. */
type PortProbe = (port: number) => Promise<boolean>;

const REMOTING_BASE = 10_911;
const RAFT_BASE = 10_912;
/** Remoting and Raft ports are adjacent, so their blocks are spaced apart. */
const REMOTING_STRIDE = 10;
const METRICS_BASE = 5_557;
const BLOCKS_MAX = 500;
/** Random ports come from below the kernel's ephemeral port range. */
const ANY_FROM = 15_000;
const ANY_THROUGH = 31_999;
const PORT_MAX = 65_535;

/** Allocates ports that are currently free, each at most once. */
export class PortAllocator {
  readonly #isFree: PortProbe;
  readonly #random: () => number;
  readonly #taken = new Set<number>();

  constructor(isFree: PortProbe, random: () => number) {
    this.#isFree = isFree;
    this.#random = random;
  }

  /**
   * Returns the ports of the next broker: the first free block at or above `grpcBase`, or four
   * random ports if `grpcBase` is 0.
   *
   * @throws MqError CONFIG_INVALID if no block is free
   */
  async brokerPorts(grpcBase: number): Promise<BrokerPorts> {
    if (grpcBase === 0) {
      return {
        grpc: await this.any(),
        remoting: await this.any(withVipPort),
        raft: await this.any(),
        metrics: await this.any(),
      };
    }
    for (let block = 0; block < BLOCKS_MAX; block++) {
      const ports = {
        grpc: grpcBase + block,
        remoting: REMOTING_BASE + block * REMOTING_STRIDE,
        raft: RAFT_BASE + block * REMOTING_STRIDE,
        metrics: METRICS_BASE + block,
      };
      if (await this.#take([ports.grpc, ...withVipPort(ports.remoting), ports.raft, ports.metrics]))
        return ports;
    }
    throw new MqError(
      'CONFIG_INVALID',
      `no free block of ports from ${grpcBase} on; choose another --grpc-port, or 0 for any`,
    );
  }

  /** `base` or the next free port behind it; 0 = any. */
  async next(base: number): Promise<number> {
    if (base === 0) return this.any();
    for (let port = base; port < Math.min(base + BLOCKS_MAX, PORT_MAX); port++) {
      if (await this.#take([port])) return port;
    }
    throw new MqError('CONFIG_INVALID', `no free port from ${base} on; use 0 for any`);
  }

  /** Returns a metrics port for a NameServer. */
  metricsPort(any: boolean): Promise<number> {
    return any ? this.any() : this.next(METRICS_BASE);
  }

  /**
   * Returns a random free port.
   *
   * @param needed all ports that must be free together with a candidate
   */
  async any(needed = (port: number): number[] => [port]): Promise<number> {
    for (let attempt = 0; attempt < BLOCKS_MAX; attempt++) {
      const port = ANY_FROM + Math.floor(this.#random() * (ANY_THROUGH - ANY_FROM + 1));
      if (await this.#take(needed(port))) return port;
    }
    throw new MqError(
      'CONFIG_INVALID',
      'no free port was found; stop other programs that listen on ports',
    );
  }

  async #take(ports: readonly number[]): Promise<boolean> {
    if (ports.some((port) => port > PORT_MAX || this.#taken.has(port))) return false;
    const free = await Promise.all(ports.map((port) => this.#isFree(port)));
    if (!free.every(Boolean)) return false;
    for (const port of ports) this.#taken.add(port);
    return true;
  }
}

function withVipPort(remoting: number): number[] {
  return [remoting, remoting - brokerDefaults.vipPortBelow];
}

/** Whether `port` of the loopback address can be listened on now. */
export async function loopbackPortIsFree(port: number): Promise<boolean> {
  // A client that connects meanwhile must not delay the close.
  const server = createServer((socket) => socket.destroy());
  try {
    await listen(server, { host: '127.0.0.1', port });
  } catch {
    return false;
  }
  await once(server.close(), 'close');
  return true;
}
