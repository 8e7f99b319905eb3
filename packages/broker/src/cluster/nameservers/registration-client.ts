/*
 * Service discovery: registers this replica with the NameServers, looks up the routes of other
 * broker groups (`GroupDirectory`), and tracks the addresses that replicas advertise
 * (`GroupAddresses`).
 *
 * NameServers are only a cache of what brokers report: when they are down, brokers keep serving
 * from their last known routes. `node/broker.ts` starts the registration.
 */

import { type Clock, systemClock } from '@raftmq/base';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type TlsRefusal } from '@raftmq/rpc';
import { NameserverLink, type NameserverLinkOptions } from './nameserver-link.js';
import { RocketMqLink, type RocketMqLinkOptions } from './rocketmq-link.js';

export interface RegistrationClientOptions extends Omit<
  NameserverLinkOptions,
  'address' | 'clock' | 'intervalMs'
> {
  /** `host:port` of each NameServer; empty = this broker registers nowhere. */
  readonly addresses: readonly string[];
  readonly clock?: Clock;
  /** Pause between two registrations without a change. Default 30 s. */
  readonly intervalMs?: number;
  /** The NameServers of the cluster that is being migrated, and what to register there. */
  readonly migration?: Pick<RocketMqLinkOptions, 'registration' | 'confirmLeading'> & {
    readonly addresses: () => readonly string[];
  };
}

const INTERVAL_MS = 30_000;

/**
 * Keeps this replica registered at all NameServers over one stream each, every 30 s and immediately
 * after a change. An unreachable NameServer is retried without delaying the others.
 *
 * During a migration, it also registers at the addresses of the old cluster's NameServers, in the
 * protocol of whichever kind of NameServer runs there.
 */
export class RegistrationClient {
  readonly #clock: Clock;
  readonly #options: RegistrationClientOptions;
  #addresses: readonly string[];
  #links: readonly NameserverLink[];
  readonly #rocketMqLinks = new Map<string, RocketMqLink>();
  #isClosed = false;
  #changePending = false;

  constructor(options: RegistrationClientOptions) {
    this.#clock = options.clock ?? systemClock;
    this.#options = options;
    this.#addresses = options.addresses;
    this.#links = options.addresses.map((address) => this.#newLink(address));
  }

  /** The number of NameServers that accepted the latest registration. */
  get registeredCount(): number {
    return this.#links.filter((link) => link.isRegistered).length;
  }

  /** The addresses of the NameServers that did not. */
  get unregistered(): readonly string[] {
    const joined =
      this.#options.migration?.registration() === null ? [] : this.#rocketMqLinks.keys();
    return [...new Set([...this.#addresses, ...joined])].filter(
      (address) =>
        this.#linkTo(address)?.isRegistered !== true &&
        this.#rocketMqLinks.get(address)?.isRegistered !== true,
    );
  }

  /** The lowest `maxTopics` of the NameServers; Infinity if none has reported it. */
  get maxTopics(): number {
    return Math.min(...this.#links.map((link) => link.maxTopics));
  }

  /** The highest number of topics that have no route at a NameServer because of its limit. */
  get omittedTopics(): number {
    return Math.max(0, ...this.#links.map((link) => link.omittedTopics));
  }

  /** The clients that the TLS policy of any NameServer keeps refusing. */
  get tlsRefusals(): readonly TlsRefusal[] {
    return this.#links.flatMap((link) => link.tlsRefusals);
  }

  /** Names the callers that are at their share of a NameServer's table. */
  shareFindings(): HealthFinding[] {
    return this.#links.flatMap(({ address: namesrv, reachedShares }) =>
      reachedShares.map(({ table, holder, held, limit }) =>
        finding(
          'namesrv-share-reached',
          { namesrv, holder, table, held, limit },
          `${holder} has reached its share of the table ${table} at the NameServer ${namesrv}: ${held} of ${limit}`,
          'check the clients of this user or address',
        ),
      ),
    );
  }

  /** Opens the streams. */
  start(): void {
    for (const link of this.#links) link.start();
    this.#followMigration();
  }

  /** Replaces the configured NameServers. Those that remain keep their streams. */
  setAddresses(addresses: readonly string[]): void {
    const before = this.#addresses;
    this.#addresses = addresses;
    if (this.#isClosed) return;
    for (const address of [...before, ...addresses])
      this.#useStream(address, this.#rocketMqLinks.has(address) && !!this.#linkTo(address));
  }

  /**
   * Leader, term, topics or addresses changed: registers at once. Changes in one turn of the loop
   * go together.
   */
  changed(): void {
    if (this.#changePending) return;
    this.#changePending = true;
    this.#clock.setTimer(0, () => {
      this.#changePending = false;
      for (const link of this.#links) link.send();
      this.#followMigration();
    });
  }

  /**
   * Resolves when each connected NameServer has the topic list of this version or a newer one. A
   * NameServer that is down or slow does not fail the caller; see {@link NameserverLink}.
   */
  async acknowledged(topicsVersion: number): Promise<void> {
    this.changed();
    await Promise.all(this.#links.map((link) => link.acknowledged(topicsVersion)));
  }

  /** Closes the streams: NameServers take this replica out of the routes at once. */
  close(): void {
    this.#isClosed = true;
    for (const link of [...this.#links, ...this.#rocketMqLinks.values()]) link.close();
  }

  #newLink(address: string): NameserverLink {
    const { intervalMs = INTERVAL_MS } = this.#options;
    return new NameserverLink({ ...this.#options, clock: this.#clock, intervalMs, address });
  }

  #linkTo(address: string): NameserverLink | undefined {
    return this.#links.find((link) => link.address === address);
  }

  #followMigration(): void {
    const { migration, logger } = this.#options;
    if (migration === undefined || this.#isClosed) return;
    const addresses = migration.addresses();
    for (const [address, link] of this.#rocketMqLinks) {
      link.changed();
      if (addresses.includes(address)) continue;
      link.close();
      this.#rocketMqLinks.delete(address);
      this.#useStream(address, false);
    }
    for (const address of addresses.filter((one) => !this.#rocketMqLinks.has(one))) {
      const link = new RocketMqLink({
        ...migration,
        address,
        logger,
        clock: this.#clock,
        onKind: (kind) => this.#useStream(address, kind === 'raftmq'),
        isReplaced: () => this.#linkTo(address)?.isRegistered === true,
      });
      this.#rocketMqLinks.set(address, link);
    }
  }

  /** Opens or closes the stream to a NameServer. A configured one always has a stream. */
  #useStream(address: string, isUsed: boolean): void {
    const link = this.#linkTo(address);
    if ((isUsed || this.#addresses.includes(address)) === (link !== undefined)) return;
    link?.close();
    const added = link === undefined ? [this.#newLink(address)] : [];
    this.#links = [...this.#links.filter((one) => one !== link), ...added];
    added[0]?.start();
  }
}
