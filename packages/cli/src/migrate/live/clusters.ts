/*
 * Migration without downtime (ADR 0084): RaftMQ registers at the NameServers of a running Apache
 * RocketMQ cluster, and the sends of each topic move by a change of its route. `commands/migrate.ts`
 * is the caller of this folder; see docs/operate/migration.md.
 *
 * The decisions are in `steps/`, which is pure. The other files read its input and make its changes.
 *
 * Invariant: a step keeps no progress of its own. It reads both clusters again before each decision,
 * and repeats a wait that it has not seen complete, so any machine can continue it.
 */
import { type Clock, errorText, isMqError, MqError } from '@raftmq/base';
import { type AdminClient, type BrokerGroupInfo, type TopicQueues } from '@raftmq/client';
import {
  type ClusterMigration,
  groupOfGroupTopic,
  isGroupTopic,
  type TopicMigration,
  WRITABLE,
} from '@raftmq/protocol';
import { type Catalog, type IsWanted, readCatalog } from '../catalog.js';
import { mergeBrokers, RemotingBroker, type Transport } from '../remoting-broker.js';
import { Nameserver } from './nameserver.js';
import { type BrokerData, invalidResponse } from '../responses.js';

/** The topics or consumer groups that are read at the same time. The old brokers also have to serve. */
export const AT_ONCE = { concurrency: 8 };
/** The kinds of risk that `--accept` names. */
export const RISKS = ['release', 'nameserver', 'setting', 'client'] as const;

/** How a command reaches everything outside itself. */
export interface Connections {
  readonly admin: AdminClient;
  /** Connects to RaftMQ as the operator does. */
  readonly newClient: Transport;
  /** Connects as the applications of the old cluster do. */
  readonly oldClient: Transport;
  /** Connects as RaftMQ's brokers do to the old NameServers: without TLS and credentials. */
  readonly plainClient: Transport;
  readonly clock: Clock;
  /** Rejects if the command is interrupted. */
  readonly sleep: (ms: number) => Promise<void>;
}

/** What the operator adds to the stored record. */
export interface ClustersOptions {
  /** The NameServers of the old cluster; empty = those of the join. */
  readonly nameservers: readonly string[];
  /** Names to add to `ClusterMigration.except`, or with `nameservers`, to replace it. */
  readonly except: readonly string[];
  /** The same for risks, each as `KIND:NAME`. */
  readonly accept: readonly string[];
}

/** The master of a running broker group of the old cluster. */
export interface OldBroker {
  readonly broker: RemotingBroker;
  readonly slaves: readonly RemotingBroker[];
  readonly catalog: Catalog;
  /** Its settings, by RocketMQ's names. */
  readonly config: ReadonlyMap<string, string>;
  /** The setting `brokerPermission`. */
  readonly permission: number;
}

/** The leader of a broker group of RaftMQ. */
export interface NewBroker {
  readonly broker: RemotingBroker;
  readonly info: BrokerGroupInfo;
  readonly topics: ReadonlyMap<string, TopicQueues>;
}

/** Both clusters, as they were read at one time. */
export interface Survey {
  /** The stored record with the names that this command adds. The revision is 0 before the join. */
  readonly migration: ClusterMigration;
  readonly stored: ClusterMigration | null;
  readonly topics: ReadonlyMap<string, TopicMigration>;
  readonly clusterName: string;
  /** Those that respond. */
  readonly nameservers: readonly Nameserver[];
  /** The broker groups of other clusters at these NameServers. */
  readonly foreign: readonly BrokerData[];
  readonly old: readonly OldBroker[];
  readonly fresh: readonly NewBroker[];
  /** One sentence for each server that is needed and is unavailable. */
  readonly unavailable: readonly string[];
  /** The old broker groups among those. */
  readonly missingBrokers: readonly string[];
  /** Describes the command that holds the lease; null if none does. */
  readonly running: string | null;
  /** What this command's `--except` names, as `KIND:NAME`. */
  readonly addedExceptions: readonly string[];
  readonly isWanted: IsWanted;
  readonly isAccepted: (risk: (typeof RISKS)[number], name: string) => boolean;
}

/** Both clusters, as one command sees them. */
export class Clusters implements Connections {
  readonly admin: AdminClient;
  readonly newClient: Transport;
  readonly oldClient: Transport;
  readonly plainClient: Transport;
  readonly clock: Clock;
  readonly sleep: Connections['sleep'];
  readonly #options: ClustersOptions;

  constructor(connections: Connections, options: ClustersOptions) {
    this.admin = connections.admin;
    this.newClient = connections.newClient;
    this.oldClient = connections.oldClient;
    this.plainClient = connections.plainClient;
    this.clock = connections.clock;
    this.sleep = connections.sleep;
    this.#options = options;
  }

  /**
   * @throws MqError HA_NOT_AVAILABLE if RaftMQ or every NameServer is unavailable;
   *   PRECONDITION_FAILED before the join, unless NameServers were given
   */
  async survey(): Promise<Survey> {
    const fresh = await this.#newBrokers();
    const { cluster: stored, topics, behind, lease, isLeased } = await this.admin.migration.get();
    const given = this.#options.nameservers;
    if (stored === null && given.length === 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        'this cluster is not part of a migration yet; give "raftmq migrate plan" or "join" the NameServers of the old cluster with --from',
      );
    const addresses = given.length > 0 ? given : stored!.nameservers;
    const unavailable = behind.map((name) => `${name} lacks the latest step`);
    const clusterName = fresh[0]!.info.cluster;
    const nameservers = await available(
      unavailable,
      addresses.map((address) => Nameserver.open(this.oldClient, address)),
    );
    if (nameservers.length === 0) throw new MqError('HA_NOT_AVAILABLE', unavailable.join('; '));

    const known = stored?.oldBrokers ?? [];
    const isOwn = (name: string): boolean =>
      stored !== null && !known.includes(name) && fresh.some(({ info }) => info.name === name);
    const listed = mergeBrokers(nameservers.map(({ brokers }) => brokers)).filter(
      ({ brokerName }) => !isOwn(brokerName),
    );
    const own = listed.filter(({ cluster }) => cluster === clusterName);
    const oldBrokers = union(known, own.map(({ brokerName }) => brokerName)); // prettier-ignore
    const { revision = 0, drainedBrokers = [], isFinishing = false } = stored ?? {};
    const open = async (name: string): Promise<OldBroker> => {
      const data = own.find(({ brokerName }) => brokerName === name);
      if (data === undefined)
        throw new MqError(
          'HA_NOT_AVAILABLE',
          `${name} is not running, and may hold messages; start it, or give it up with --except broker:${name}`,
        );
      return openOldBroker(this.oldClient, data);
    };
    const kept = given.length > 0 ? [] : stored!.except;
    const added = this.#options.except;
    const isGivenUp = (name: string): boolean =>
      [...kept, ...added].some((one) => one === name || one === `broker:${name}`);
    const old: OldBroker[] = [];
    const missingBrokers: string[] = [];
    // A broker that runs takes sends, so it counts even if it is drained or given up.
    const opening = oldBrokers.map(async (name) => {
      const mayBeDown = drainedBrokers.includes(name) || isGivenUp(name);
      const opened = await available(mayBeDown ? [] : unavailable, [open(name)]);
      old.push(...opened);
      if (opened.length === 0 && !mayBeDown) missingBrokers.push(name);
    });
    await Promise.all(opening);
    const qualified = added.map((name) => qualify(name, kept, oldBrokers, old, fresh));
    // A broker that has come back must be given up again.
    const except = union(kept, qualified, this.#options.accept).filter((one) =>
      old.every(({ broker }) => one !== `broker:${broker.name}`),
    );
    const isWanted: IsWanted = (name, kind) =>
      !except.includes(`${kind}:${name}`) && !except.includes(`group:${groupOfGroupTopic(name)}`);
    return {
      migration: {
        revision,
        nameservers: addresses,
        oldBrokers,
        // One that is writable again may have got messages.
        drainedBrokers: drainedBrokers.filter((name) =>
          old.every(
            ({ broker, permission }) => broker.name !== name || (permission & WRITABLE) === 0,
          ),
        ),
        except,
        isFinishing,
      },
      stored,
      topics: new Map(topics.map((topic) => [topic.name, topic])),
      clusterName,
      nameservers,
      foreign: listed.filter((data) => !own.includes(data)),
      old: old.sort((a, b) => (a.broker.name < b.broker.name ? -1 : 1)),
      fresh,
      unavailable,
      missingBrokers: missingBrokers.sort(),
      running: isLeased ? lease!.holder : null,
      addedExceptions: qualified,
      isWanted,
      isAccepted: (risk, name) => except.includes(`${risk}:${name}`),
    };
  }

  async #newBrokers(): Promise<NewBroker[]> {
    const infos = await this.admin.brokerGroups.list();
    const groups = await this.admin.copies.describe({ withOffsets: true });
    return groups
      .filter(({ state }) => state !== 'left')
      .map(({ brokerGroup: brokerName, isDown, topics }) => {
        const info = infos.find(({ name }) => name === brokerName);
        const leader = info?.replicas.find(({ nodeId }) => nodeId === info.leaderId);
        if (isDown || info === undefined || leader === undefined)
          throw new MqError('HA_NOT_AVAILABLE', `${brokerName} has no leader`);
        // The gRPC port also serves the remoting protocol.
        const brokerAddrs = [leader.reachedAt ?? leader.grpcAddress];
        const data = { brokerName, cluster: info.cluster, brokerAddrs };
        const byName = new Map(topics.map((one) => [one.topic.name, one]));
        return { broker: new RemotingBroker(this.newClient, data), info, topics: byName };
      });
  }
}

/** @throws MqError HA_NOT_AVAILABLE; UNSUPPORTED for an invalid response */
export async function openOldBroker(transport: Transport, data: BrokerData): Promise<OldBroker> {
  const broker = new RemotingBroker(transport, data);
  const slaves = Object.entries(data.brokerAddrs).flatMap(([id, address]) =>
    id === '0' ? [] : new RemotingBroker(transport, { ...data, brokerAddrs: [address] }),
  );
  const config = await broker.config();
  const permission = Number(config.get('brokerPermission'));
  if (!Number.isInteger(permission))
    throw invalidResponse(broker.name, 'GET_BROKER_CONFIG', 'brokerPermission is no number');
  return { broker, slaves, catalog: await readCatalog(broker), config, permission };
}

/**
 * Turns a value of `--except` into `KIND:NAME`.
 * @throws MqError CONFIG_INVALID if it names nothing, or several things
 */
function qualify(
  given: string,
  stored: readonly string[],
  oldBrokers: readonly string[],
  old: readonly OldBroker[],
  fresh: readonly NewBroker[],
): string {
  const name = given.replace(/^(topic|group|broker):/, '');
  const exists = {
    topic:
      old.some(({ catalog }) => catalog.topics.has(name)) ||
      (!oldBrokers.includes(name) && fresh.some(({ topics }) => topics.has(name))),
    group: old.some(({ catalog }) => catalog.groups.has(name)),
    broker: oldBrokers.includes(name),
  };
  const matches = Object.entries(exists)
    .flatMap(([kind, isKnown]) =>
      isKnown || stored.includes(`${kind}:${name}`) ? `${kind}:${name}` : [],
    )
    .filter((one) => name === given || one === given);
  if (matches.length === 1) return matches[0]!;
  throw new MqError(
    'CONFIG_INVALID',
    matches.length === 0
      ? `--except ${given} names no topic, consumer group or broker group of the running old brokers`
      : `--except ${given} is ambiguous; give ${matches.join(' or ')}`,
  );
}

/** The topics of applications at the old brokers that are not excepted, sorted. */
export function oldTopics({ old, isWanted }: Survey): string[] {
  const names = union(...old.map(({ catalog }) => [...catalog.topics.keys()]));
  return names.filter((name) => !isGroupTopic(name) && isWanted(name, 'topic'));
}

/** @throws MqError HA_NOT_AVAILABLE unless every server responded */
export function requireAvailable({ unavailable }: Survey): void {
  if (unavailable.length > 0) throw new MqError('HA_NOT_AVAILABLE', unavailable.join('; '));
}

/** Whether the same request may succeed later. */
export function isTransient(error: unknown): boolean {
  return isMqError(error) && ['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'].includes(error.code);
}

/** The distinct names of some lists, sorted. */
export function union(...lists: readonly (readonly string[])[]): string[] {
  return [...new Set(lists.flat())].sort();
}

/** Returns the results of the calls that succeed, and adds the transient errors to `failures`. */
export async function available<T>(failures: string[], calls: readonly Promise<T>[]): Promise<T[]> {
  return (await Promise.allSettled(calls)).flatMap((outcome) => {
    if (outcome.status === 'fulfilled') return [outcome.value];
    if (!isTransient(outcome.reason)) throw outcome.reason;
    failures.push(errorText(outcome.reason));
    return [];
  });
}
