/*
 * Route discovery: queries NameServers over gRPC, with failover between them. NameServers are
 * independent and may disagree for a short time, so an empty result is returned only if no
 * reachable NameServer has routes. The registration messages are defined beside this file.
 */

import { errorText, MqError } from '@raftmq/base';
import {
  RpcChannel,
  type CallSigner,
  type ClientTls,
  type TlsDialer,
  type RpcService,
} from '@raftmq/rpc';
import { NAMESRV_SERVICE, type GroupRoute } from './registration-messages.js';

interface NameserverClientOptions {
  /** `host:port` of each NameServer; at least one. */
  readonly addresses: readonly string[];
  /** How long to wait for one NameServer before trying the next. Default 3 s. */
  readonly timeoutMs?: number;
  /** Signs the calls of a broker. */
  readonly sign?: CallSigner | undefined;
  /** Default: plaintext. */
  readonly tls?: ClientTls | TlsDialer | null | undefined;
}

interface NameserverStub {
  readonly address: string;
  readonly channel: RpcChannel;
  readonly service: RpcService;
}

const TIMEOUT_MS = 3_000;

/**
 * Prefers the NameServer that last returned routes. Tries the next one after a failure or an empty
 * result, because a NameServer may have just started. The owner closes the client.
 */
export class NameserverClient {
  readonly #timeoutMs: number;
  readonly #options: NameserverClientOptions;
  #nameservers: readonly NameserverStub[] = [];
  #preferred = 0;

  /** @throws MqError CONFIG_INVALID without an address */
  constructor(options: NameserverClientOptions) {
    if (options.addresses.length === 0) {
      throw new MqError(
        'CONFIG_INVALID',
        'no NameServer is given: set NAMESRV_ADDR or pass an address',
      );
    }
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    this.#options = options;
    this.setAddresses(options.addresses);
  }

  /** Replaces the NameServers. Those that remain keep their connections. */
  setAddresses(addresses: readonly string[]): void {
    const { tls = null, sign } = this.#options;
    const before = this.#nameservers;
    const open = (address: string): NameserverStub => {
      const channel = new RpcChannel({ address, tls, sign });
      return { address, channel, service: channel.service(NAMESRV_SERVICE) };
    };
    this.#nameservers = addresses.map(
      (address) => before.find((one) => one.address === address) ?? open(address),
    );
    for (const one of before) if (!this.#nameservers.includes(one)) one.channel.close();
  }

  /**
   * For brokers: whether a remoting client at this IP address got its latest routes at an
   * `internalPort`. False if no NameServer knows. Never rejects.
   */
  async isInternalClient(host: string): Promise<boolean> {
    const settings = { deadlineMs: Date.now() + this.#timeoutMs };
    const responses = await Promise.allSettled(
      this.#nameservers.map(({ service }) =>
        service.unary<{ internal: boolean; ageMs: number }>('GetClientNetwork', { host }, settings),
      ),
    );
    const known = responses.flatMap((one) =>
      one.status === 'fulfilled' && one.value.ageMs >= 0 ? one.value : [],
    );
    return known.sort((a, b) => a.ageMs - b.ageMs)[0]?.internal ?? false;
  }

  /**
   * Records at every NameServer that responds that a recovery is about to start with this term.
   * @param name the cluster and the broker group, as `CLUSTER/GROUP`
   * @returns the highest term that was reserved before, or 0; null if no NameServer has recorded it
   */
  async reserveTerm(name: string, term: number): Promise<number | null> {
    const settings = { deadlineMs: Date.now() + this.#timeoutMs };
    const responses = await Promise.allSettled(
      this.#nameservers.map(({ service }) =>
        service.unary<{ earlierTerm: number }>('ReserveTerm', { name, term }, settings),
      ),
    );
    const terms = responses.flatMap((one) =>
      one.status === 'fulfilled' ? one.value.earlierTerm : [],
    );
    return terms.length === 0 ? null : Math.max(...terms);
  }

  /**
   * The groups that have a topic, leader first in each; [] = no NameServer knows it.
   * @throws MqError HA_NOT_AVAILABLE if no NameServer responds
   */
  topicRoute(topic: string): Promise<readonly GroupRoute[]> {
    return this.#query('GetTopicRoute', { topic });
  }

  /**
   * All groups and replicas.
   * @param withAbsentPairs also lists master-slave pairs without a registered replica
   * @throws MqError HA_NOT_AVAILABLE if no NameServer responds
   */
  cluster(withAbsentPairs = false): Promise<readonly GroupRoute[]> {
    return this.#query('GetCluster', { withAbsentPairs });
  }

  close(): void {
    for (const { channel } of this.#nameservers) channel.close();
  }

  async #query(method: string, request: object): Promise<readonly GroupRoute[]> {
    const failures: string[] = [];
    let cause: unknown;
    const first = this.#preferred;
    for (let i = 0; i < this.#nameservers.length; i++) {
      const at = (first + i) % this.#nameservers.length;
      const { address, service } = this.#nameservers[at]!;
      try {
        const settings = { deadlineMs: Date.now() + this.#timeoutMs };
        const { brokerGroups: groups } = await service.unary<{ brokerGroups: GroupRoute[] }>(
          method,
          request,
          settings,
        );
        if (groups.length === 0) continue;
        this.#preferred = at;
        return groups;
      } catch (error) {
        cause = error;
        const reason = errorText(error);
        failures.push(reason.includes(address) ? reason : `${address}: ${reason}`);
      }
    }
    if (failures.length < this.#nameservers.length) return [];
    throw new MqError(
      'HA_NOT_AVAILABLE',
      `no NameServer responds (${failures.join('; ')}): check that one is running there`,
      { cause },
    );
  }
}
