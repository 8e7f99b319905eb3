/*
 * Metadata replication between broker groups (anti-entropy): topics, consumer groups and cluster
 * settings. Leaders compare bucket checksums periodically and after each change; the newer version
 * of a record wins, so all broker groups converge.
 *
 * A new broker group serves nothing until it has the others' metadata. Only records that every
 * replica can decode enter the Raft log. `node/open-metadata-sync.ts` wires it up.
 */

import {
  errorText,
  FORMAT_VERSION_MAX,
  FORMAT_VERSION_MIN,
  formatHostPort,
  LogRateLimiter,
  MqError,
  gauge,
  withLabels,
  within,
  PeriodicTask,
  type Clock,
  type Logger,
  type ProbedMetric,
  counterMetrics,
  countersOf,
  type HostPort,
} from '@raftmq/base';
import { metadataEntry, type MetadataRecord } from '@raftmq/broker-store/schema';
import { internalAddressOf, type GroupRoute, type NameserverClient } from '@raftmq/protocol';
import { type RoleStatus } from '@raftmq/raft';
import { type RpcChannel } from '@raftmq/rpc';
import { brokerGroupStateIn } from '../../leader/placement/placement-records.js';
import { ClusterDeletions } from '../../leader/metadata/cluster-deletions.js';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';
import { type GroupFormat } from '../../leader/metadata/group-format.js';
import { type ReplicaAddress } from '../../messaging.js';
import { newRecord } from '../../state/tables/metadata-table.js';
import { type PeerCalls } from '../peers/peer-calls.js';
import { formatsOfOthers } from '../peers/replica-formats.js';
import {
  MetadataExchange,
  type OtherState,
  type SyncMetadataResponse,
  type SyncMetadataRequest,
} from './metadata-exchange.js';
import { callSyncMetadata } from './sync-call.js';

export interface MetadataSyncOptions {
  readonly cluster: string;
  readonly brokerGroup: string;
  readonly role: () => RoleStatus;
  readonly metadata: ClusterMetadata;
  readonly format: Pick<GroupFormat, 'version' | 'raise'>;
  /** The setting `initialFormatVersion`. */
  readonly initialFormatVersion: number;
  /** Runs on the leader after each round, once this broker group has joined. */
  readonly afterSync: () => Promise<void>;
  /** Cleans up obsolete records; called in each round. */
  readonly sweep: () => void;
  /** Whether this broker group has no topics and no consumer groups. */
  readonly isEmpty: () => boolean;
  /** null = this broker group is the whole cluster. */
  readonly nameservers: Pick<NameserverClient, 'cluster'> | null;
  /** The other replicas of this broker group. */
  readonly peers: Pick<PeerCalls, 'askOthers'>;
  /** The replicas of this broker group. */
  readonly replicas: () => readonly ReplicaAddress[];
  readonly channel: (address: string) => RpcChannel;
  /** The setting `joinAlone`: serve without the metadata of other broker groups. */
  readonly joinAlone: boolean;
  /** Whether addresses come from a backup, and may lead to the original cluster. They are not used. */
  readonly isFromBackup?: (remembered: readonly HostPort[]) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The broker groups that did not respond, and the replicas that lag in those that did. */
export interface Unconfirmed {
  readonly brokerGroups: readonly string[];
  readonly replicas: readonly { readonly brokerGroup: string; readonly nodeId: number }[];
}

interface Other {
  readonly brokerGroup: string;
  readonly addresses: readonly string[];
  /** The broker group has had a leader, so it may have metadata. */
  readonly hasLed: boolean;
}

const INTERVAL_MS = 5_000;
/** The sync interval until this broker group has joined. */
const JOIN_INTERVAL_MS = 200;
/** Batches changes that arrive close together. */
const CHANGE_PAUSE_MS = 10;
const CALL_TIMEOUT_MS = 3_000;
const SPREAD_TIMEOUT_MS = 2_000;
/** A promotion waits for the addresses, and a NameServer may have failed together with the master. */
const ADDRESSES_TIMEOUT_MS = 1_000;
const LOG_INTERVAL_MS = 30_000;

const COUNTERS = {
  exchanges: ['raftmq_metadata_exchanges_total', 'Metadata syncs with another broker group.'],
  failures: ['raftmq_metadata_exchange_failures_total', 'Metadata syncs that failed.'],
} as const;

/**
 * Syncs metadata with every other broker group, every few seconds and after each change. Active
 * only on the leader.
 */
export class MetadataSync {
  readonly probe = { ...countersOf(COUNTERS), silent: 0 };
  readonly exchange: MetadataExchange;
  readonly deletions: ClusterDeletions;
  readonly #options: MetadataSyncOptions;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #rounds: PeriodicTask;
  /** The last response of the NameServers. */
  #routes: readonly GroupRoute[] = [];
  #stopped = false;
  #waitsFor = 'its leader has not contacted the other broker groups yet';

  constructor(options: MetadataSyncOptions) {
    this.#options = options;
    this.exchange = new MetadataExchange(options);
    this.deletions = new ClusterDeletions(options.metadata, {
      exist: () => this.#knownOthers().length > 0,
      send: async (records) => {
        if ((await this.spread(records)).brokerGroups.length === 0) return [];
        // The routes of the last round may be outdated.
        await this.#others();
        return (await this.spread(records)).brokerGroups;
      },
    });
    const { clock, role, metadata, logger } = options;
    this.#rounds = new PeriodicTask({
      clock,
      intervalMs: () =>
        role().writable && !metadata.table.joined ? JOIN_INTERVAL_MS : INTERVAL_MS,
      run: () => (role().writable ? this.#sync() : undefined),
      onError: (error) => logger.debug({ error: errorText(error) }, 'metadata sync failed'),
    });
    metadata.onPublished.add(() => this.changed());
  }

  start(): void {
    if (!this.#stopped) this.#rounds.start(0);
  }

  stop(): void {
    this.#stopped = true;
    this.#rounds.stop();
  }

  /** The role, a topic or a consumer group changed. */
  changed(): void {
    if (!this.#stopped) this.#rounds.start(CHANGE_PAUSE_MS);
  }

  /**
   * Sends committed records to all other broker groups now. A round is too slow for this, because
   * it waits for every unreachable replica in turn.
   * @returns who did not confirm them; later rounds deliver the records there
   */
  async spread(records: readonly MetadataRecord[]): Promise<Unconfirmed> {
    const request = this.exchange.pushOf(records);
    const brokerGroups: string[] = [];
    const replicas: Unconfirmed['replicas'][number][] = [];
    await Promise.all(
      this.#knownOthers().map(({ brokerGroup, addresses }) =>
        // Followers forward the call, so the first response is enough.
        Promise.any(addresses.map((one) => this.#ask(one, request, SPREAD_TIMEOUT_MS))).then(
          ({ unconfirmedIds }) =>
            replicas.push(...unconfirmedIds.map((nodeId) => ({ brokerGroup, nodeId }))),
          () => brokerGroups.push(brokerGroup),
        ),
      ),
    );
    return { brokerGroups: brokerGroups.sort(), replicas };
  }

  /** The addresses of all replicas of the other broker groups. Never rejects. */
  async otherAddresses(): Promise<readonly string[]> {
    await within(this.#options.clock, ADDRESSES_TIMEOUT_MS, this.#others());
    return this.#knownOthers().flatMap(({ addresses }) => addresses);
  }

  /** Why this broker group does not serve yet, on any replica; null = it does. */
  get waitsFor(): string | null {
    const { metadata, role } = this.#options;
    // Until the table is open, a follower forwards requests, which wait at the leader.
    return (metadata.table.isOpen || role().writable) && this.#isJoining ? this.#waitsFor : null;
  }

  get #isJoining(): boolean {
    const { metadata, isEmpty } = this.#options;
    const { isOpen, joined } = metadata.table;
    return !joined && (isOpen || isEmpty());
  }

  /**
   * The error for creating topics or groups before this broker group has joined; otherwise null.
   */
  refusal(): MqError | null {
    if (!this.#isJoining) return null;
    const { brokerGroup } = this.#options;
    return new MqError(
      'HA_NOT_AVAILABLE',
      `broker group ${brokerGroup} is new and has not yet synced topics and consumer groups: ${this.#waitsFor}`,
      {
        clientMessage: `broker group ${brokerGroup} is new and has not yet synced topics and consumer groups; try again`,
      },
    );
  }

  metrics(): ProbedMetric[] {
    return withLabels({ broker_group: this.#options.brokerGroup }, [
      gauge(
        'raftmq_metadata_unreachable_broker_groups',
        'Other broker groups that were unreachable in the last metadata sync.',
        () => this.probe.silent,
      ),
      ...counterMetrics(COUNTERS, this.probe),
    ]);
  }

  async #sync(): Promise<void> {
    const { metadata } = this.#options;
    if (!metadata.table.isOpen) await this.#open();
    await this.#announce();
    const { others, isComplete } = await this.#others();
    const states = await Promise.all(others.map((other) => this.#exchangeWith(other)));
    this.probe.silent = states.filter((state) => state === null).length;
    await metadata.follow();
    if (this.probe.silent === 0 && metadata.table.obsoleteCount > 0)
      await metadata.removeObsolete();
    if (!metadata.table.joined) await this.#join(others, states, isComplete);
    if (metadata.table.joined) await this.#options.afterSync();
    this.#options.sweep();
  }

  async #open(): Promise<void> {
    const { metadata, brokerGroup, isEmpty, nameservers, format, initialFormatVersion } =
      this.#options;
    if (nameservers === null && isEmpty())
      await format.raise(Math.min(initialFormatVersion, await this.#supportedFormat()));
    await metadata.open(brokerGroup, nameservers === null || !isEmpty());
  }

  /** The newest format version that all running replicas of this broker group support. */
  async #supportedFormat(): Promise<number> {
    const others = await formatsOfOthers(this.#options.peers);
    return Math.min(FORMAT_VERSION_MAX, ...others.map((other) => other.formatVersionMax));
  }

  /** Publishes this broker group's addresses, or removes them after it was decommissioned. */
  async #announce(): Promise<void> {
    const { metadata, brokerGroup, replicas } = this.#options;
    const { table } = metadata;
    const hasLeft = brokerGroupStateIn(table, brokerGroup) === 'left';
    const [key, value] = metadataEntry('broker', [brokerGroup], hasLeft ? null : replicas());
    const known = table.value(key);
    if (value === null ? known === null : known?.equals(value) === true) return;
    await metadata.merge([newRecord(table, key, value)], 0);
  }

  async #others(): Promise<{ readonly others: readonly Other[]; readonly isComplete: boolean }> {
    let isComplete = true;
    try {
      this.#routes = (await this.#options.nameservers?.cluster()) ?? [];
    } catch (error) {
      this.#routes = [];
      isComplete = false;
      this.#waitsFor = `no NameServer responds (${errorText(error)})`;
    }
    return { others: this.#knownOthers(), isComplete };
  }

  /** The other broker groups: those that a NameServer lists, and those known from the metadata. */
  #knownOthers(): readonly Other[] {
    const { metadata, brokerGroup, cluster, isFromBackup } = this.#options;
    const others = new Map<string, Other>();
    for (const {
      path: [name],
      value: remembered,
    } of metadata.table.current('broker')) {
      if (name === brokerGroup) continue;
      const addresses = (isFromBackup?.(remembered) === true ? [] : remembered).map(
        ({ host, port }) => formatHostPort(host, port),
      );
      others.set(name, { brokerGroup: name, addresses, hasLed: true });
    }
    for (const { cluster: of, brokerGroup: group, replicas, term } of this.#routes) {
      if (of !== cluster || group === brokerGroup) continue;
      const addresses = replicas.map(internalAddressOf).filter((one) => one !== '');
      others.set(group, { brokerGroup: group, addresses, hasLed: term > 0 });
    }
    return [...others.values()];
  }

  #ask(
    address: string,
    request: SyncMetadataRequest,
    timeoutMs: number,
  ): Promise<SyncMetadataResponse> {
    return callSyncMetadata(this.#options.channel(address), request, timeoutMs);
  }

  /** @returns null if the broker group is unreachable */
  async #exchangeWith(other: Other): Promise<OtherState | null> {
    const { logger } = this.#options;
    let failure: unknown = new Error('it has no address');
    for (const address of other.addresses) {
      try {
        const state = await this.exchange.run((one) => this.#ask(address, one, CALL_TIMEOUT_MS));
        this.probe.exchanges++;
        return state;
      } catch (error) {
        failure = error;
      }
    }
    this.probe.failures++;
    const { brokerGroup } = other;
    logger.debug(
      { brokerGroup, error: errorText(failure) },
      'broker group unreachable for metadata sync',
    );
    return null;
  }

  async #join(
    others: readonly Other[],
    states: readonly (OtherState | null)[],
    isComplete: boolean,
  ): Promise<void> {
    const { metadata, brokerGroup, joinAlone, logger, format, initialFormatVersion } =
      this.#options;
    const silent = others.filter(
      ({ hasLed }, i) => hasLed && (states[i]?.state ?? 'closed') === 'closed',
    );
    const names = silent.map((other) => other.brokerGroup).join(', ');
    const responded = states.filter((other) => other !== null);
    const joined = responded.filter(({ state }) => state === 'joined');
    if (joined.length === 0 && !joinAlone && (silent.length > 0 || !isComplete)) {
      if (silent.length > 0) this.#waitsFor = `no response from ${names}`;
      this.#warn(
        silent.length === 0
          ? 'new broker group is waiting for a NameServer'
          : 'new broker group is waiting for the metadata of the other broker groups; if they are permanently lost, start it once with --join-alone true',
        this.#waitsFor,
      );
      return;
    }
    // Adding a broker group must neither finalize an upgrade nor undo one.
    const supported = await this.#supportedFormat();
    const version =
      joined.length > 0
        ? Math.min(...joined.map((other) => other.formatVersion))
        : Math.min(
            initialFormatVersion,
            supported,
            ...responded.map((other) => other.formatVersion),
          );
    if (version > supported) {
      this.#waitsFor = `the cluster has format version ${version}, and a replica of this broker group reads up to ${supported}; upgrade it`;
      this.#warn('new broker group is too old for its cluster', this.#waitsFor);
      return;
    }
    if (version < FORMAT_VERSION_MIN) {
      this.#waitsFor = `the cluster has format version ${version}, and this build needs at least ${FORMAT_VERSION_MIN}; a development build runs the other broker groups, and cannot share a cluster with this one`;
      this.#warn('new broker group is too new for its cluster', this.#waitsFor);
      return;
    }
    await format.raise(version);
    await metadata.open(brokerGroup, true);
    logger.info({ others: others.length, silent: names }, 'broker group joined the cluster');
  }

  #warn(message: string, reason: string): void {
    const suppressed = this.#logLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed === null) return;
    this.#options.logger.warn({ reason, suppressed }, message);
  }
}
