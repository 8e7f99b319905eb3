import { MqError } from '@raftmq/base';
import { RpcChannel } from '@raftmq/rpc';
import { FailedAddresses } from './failed-addresses.js';
import { clientLimits, type CompiledClientOptions } from './options.js';

/** One lazily opened connection per address, and the addresses that failed recently. */
export class ChannelPool extends FailedAddresses {
  readonly #options: CompiledClientOptions;
  readonly #channels = new Map<string, RpcChannel>();
  #closed = false;

  constructor(options: CompiledClientOptions) {
    super();
    this.#options = options;
  }

  /** @throws MqError PRECONDITION_FAILED after `close`, TOO_MANY_REQUESTS beyond the limit of connections */
  channel(address: string): RpcChannel {
    const known = this.#channels.get(address);
    if (known !== undefined) return known;
    if (this.#closed) throw new MqError('PRECONDITION_FAILED', 'the client is closed');
    if (this.#channels.size >= clientLimits.channelsMax) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `the client has reached its limit of ${clientLimits.channelsMax} connections; use one client per cluster`,
      );
    }
    const channel = new RpcChannel({ address, tls: this.#options.tls, reconnectMaxMs: 1_000 });
    this.#channels.set(address, channel);
    return channel;
  }

  close(): void {
    this.#closed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }
}
