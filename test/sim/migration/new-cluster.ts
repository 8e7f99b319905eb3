/* A broker group of RaftMQ in a simulated migration. It registers through the broker's own `RocketMqLink`. */
import { isDeepStrictEqual } from 'node:util';
import { type Clock, MqError, silentLogger } from '@raftmq/base';
import { RocketMqLink } from '@raftmq/broker/internal';
import { type AdminClient, type MigrationApi, type MigrationState } from '@raftmq/client';
import {
  type ClusterMigration,
  isLeased,
  type MigrationLease,
  READ_WRITE,
  repairRevision,
  shownQueues,
  type TopicMigration,
  topicMigrationAt,
} from '@raftmq/protocol';
import { type RemotingClient } from '@raftmq/rpc';
import { Broker, CLUSTER, type Nameserver, QUEUES } from './servers.js';

type Call = <T>(method: string, work: () => T) => Promise<T>;

export class NewCluster extends Broker {
  migration: ClusterMigration | null = null;
  readonly records = new Map<string, TopicMigration>();
  /** When each `topic group clientId` last pulled. */
  readonly pulls = new Map<string, number>();
  readonly #clock: Clock;
  readonly #transport: Pick<RemotingClient, 'invoke'>;
  readonly #nameservers: readonly Nameserver[];
  readonly #links = new Map<string, RocketMqLink>();
  #lease: MigrationLease | null = null;
  #term = 1;

  constructor(
    clock: Clock,
    transport: Pick<RemotingClient, 'invoke'>,
    nameservers: readonly Nameserver[],
  ) {
    super('raftmq-a', '10.0.0.1:10911', () => clock.wallMs());
    this.#clock = clock;
    this.#transport = transport;
    this.#nameservers = nameservers;
  }

  /** Opens and closes the links, after a change of the records or of the leader. */
  follow(): void {
    if (!this.isUp) this.#term++;
    for (const nameserver of this.#nameservers) {
      const { address } = nameserver;
      const link = this.#links.get(address);
      if (this.isUp && this.migration?.nameservers.includes(address) === true)
        this.#links
          .set(address, link ?? this.#open(nameserver))
          .get(address)!
          .changed();
      else if (this.#links.delete(address)) link!.close();
    }
  }

  /** The part of the admin API that a migration uses. @param call carries a request and its response */
  admin(call: Call): AdminClient {
    const replicas = [{ nodeId: 0, grpcAddress: this.address, remotingAddress: this.address }];
    const info = { name: this.name, cluster: CLUSTER, leaderId: 0, replicas };
    const api = {
      brokerGroups: { list: () => call('list', () => [info]) },
      settings: { list: () => call('list', () => ({ settings: [] })) },
      clients: {
        list: () =>
          call('list', () => ({
            clients: Array.from(this.clients, ({ id }) => ({ clientId: id })),
          })),
      },
      copies: {
        describe: ({ topic }: { topic?: string } = {}) =>
          call('describe', () => {
            const names = [...this.topics.keys()].filter((name) => (topic ?? name) === name);
            return [
              {
                brokerGroup: this.name,
                state: 'active',
                isDown: false,
                topics: names.map((name) => this.#describe(name)),
              },
            ];
          }),
        advanceOffsets: ({ topic, consumerGroup }: { topic: string; consumerGroup: string }) =>
          call('advanceOffsets', () => {
            const key = `${topic}@${consumerGroup}`;
            this.offsets.set(key, this.offsets.get(key) ?? Array<number>(QUEUES).fill(0));
          }),
      },
      migration: {
        get: () => call('get', () => this.#get()),
        put: (changes: Parameters<MigrationApi['put']>[0]) =>
          call(changes.lease === undefined ? 'put' : 'lease', () => this.#put(changes)),
        end: () =>
          call('end', () => {
            [this.migration, this.#lease] = [null, null];
            this.records.clear();
            this.follow();
          }),
      },
    };
    return api as unknown as AdminClient;
  }

  protected settings(): object {
    return {};
  }

  protected figures(): object {
    return { brokerVersionDesc: 'RaftMQ', timerCongestNum: this.delayedCount };
  }

  protected setTopic(topic: string, permission: number): void {
    this.topics.set(topic, permission);
    this.follow();
  }

  #describe(name: string): object {
    const ids = Array.from({ length: QUEUES }, (_, queueId) => queueId);
    return {
      topic: { name, permission: this.topics.get(name) },
      openTransactions: 0,
      queues: ids.map((queueId) => ({
        queueId,
        minOffset: 0,
        maxOffset: this.queue(name, queueId).length,
      })),
      readers: [...this.groups].flatMap((group) => {
        const offsets = this.offsets
          .get(`${name}@${group}`)
          ?.map((offset, queueId) => ({ queueId, offset }));
        return offsets === undefined ? [] : { group, offsets };
      }),
      pullers: [...this.pulls].flatMap(([key, atMs]) => {
        const [topic, group, clientId] = key.split(' ');
        return topic === name && this.nowMs() - atMs < 60_000
          ? { group, clientId, queueIds: ids }
          : [];
      }),
    };
  }

  #get(): MigrationState {
    const nowMs = this.nowMs();
    const topics = Array.from(this.records.values(), (record) => topicMigrationAt(record, nowMs));
    const lease = this.#lease;
    return {
      cluster: this.migration,
      topics,
      lease,
      isLeased: isLeased(lease, nowMs),
      behind: [],
      missing: [],
    };
  }

  #put({ lease, cluster, topics = [] }: Parameters<MigrationApi['put']>[0]): void {
    const changedAtMs = this.nowMs();
    const isNext = (
      stored: { revision: number } | null | undefined,
      given: { revision: number },
    ): boolean => {
      if (given.revision === (stored?.revision ?? 0) + 1) return true;
      if (isDeepStrictEqual({ ...stored, changedAtMs }, { ...given, changedAtMs })) return false;
      throw new MqError('PRECONDITION_FAILED', 'another command has changed the migration');
    };
    if (lease !== undefined && isNext(this.#lease, lease)) this.#lease = { ...lease, changedAtMs };
    if (cluster !== undefined && isNext(this.migration, cluster)) this.migration = cluster;
    for (const topic of topics)
      if (this.migration === null)
        throw new MqError('PRECONDITION_FAILED', 'there is no migration');
      else if (isNext(this.records.get(topic.name), topic))
        this.records.set(topic.name, { ...topic, changedAtMs });
    if (lease === undefined) this.follow();
  }

  #open(nameserver: Nameserver): RocketMqLink {
    const connect = (): Pick<RemotingClient, 'invoke' | 'close'> => {
      let isOpen = true;
      const transport = this.#transport as {
        invoke(
          ...request: [...Parameters<RemotingClient['invoke']>, () => boolean]
        ): ReturnType<RemotingClient['invoke']>;
      };
      return {
        invoke: (...request) => transport.invoke(...request, () => isOpen),
        close: () => {
          isOpen = false;
          nameserver.remove(this.name);
        },
      };
    };
    return new RocketMqLink({
      address: nameserver.address,
      registration: () => {
        const shown = [...this.topics].flatMap(([name, bits]) => {
          const record = this.records.get(name);
          const own = shownQueues(
            this.migration!,
            name,
            record ? topicMigrationAt(record, this.nowMs()) : null,
          );
          return own === null ? [] : { ...own, name, permission: own.permission & bits };
        });
        const queues = { readQueues: QUEUES, writeQueues: QUEUES };
        return {
          cluster: CLUSTER,
          brokerName: this.name,
          brokerAddr: this.address,
          brokerId: 0,
          term: this.#term,
          topicsVersion: JSON.stringify(shown),
          repairRevision: repairRevision(this.#lease, this.nowMs()),
          topics: [{ name: this.name, permission: READ_WRITE }, ...shown].map((one) => ({
            ...one,
            ...queues,
          })),
          isJoinedInBackup: false,
          restoredAddrs: null,
        };
      },
      confirmLeading: () => Promise.resolve(),
      onKind: () => undefined,
      isReplaced: () => false,
      connect,
      logger: silentLogger,
      clock: this.#clock,
    });
  }
}
