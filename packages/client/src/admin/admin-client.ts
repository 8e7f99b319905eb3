/*
 * The admin client: one small API per resource (topics, consumer groups, messages, ...), each in a
 * `*-api.ts` file. The APIs share one `AdminCalls`, which discovers the broker groups and fails over
 * between their replicas. No topology is cached: every operation discovers the cluster again.
 * Callers: the CLI, the chaos runner, the testkit and applications.
 */
import { AccessApi } from './access-api.js';
import { AdminCalls, type AdminClientOptions } from './admin-calls.js';
import { AuditApi } from './audit-api.js';
import { BrokerGroupsApi } from './broker-groups-api.js';
import { ClientsApi } from './clients-api.js';
import { ClusterApi } from './cluster-api.js';
import { ConsumerGroupsApi } from './consumer-groups-api.js';
import { CopiesApi } from './copies-api.js';
import { DeadLettersApi } from './dead-letters-api.js';
import { DelayedMessagesApi } from './delayed-messages-api.js';
import { LiteTopicsApi } from './lite-topics-api.js';
import { MessagesApi } from './messages-api.js';
import { MigrationApi } from './migration-api.js';
import { LanesApi } from './lanes-api.js';
import { QuotasApi } from './quotas-api.js';
import { ReplicasApi } from './replicas-api.js';
import { SettingsApi } from './settings-api.js';
import { TopicsApi } from './topics-api.js';
import { TransactionsApi } from './transactions-api.js';

/**
 * Administers a cluster. An operation applies to every broker group unless it names one. A change
 * is not atomic across broker groups: if it fails, repeat it.
 *
 * While a broker group is unavailable, an operation either names it in the `missing` or `warnings`
 * of its result, or rejects with an error that names it.
 *
 * Operations reject with an `MqError`. Any of them can fail with `HA_NOT_AVAILABLE` (no server is
 * reachable, or a broker group has no leader), `REQUEST_TIMEOUT` or `UNAUTHORIZED`.
 *
 * @example
 * ```ts
 * const admin = new AdminClient({ namesrv: '127.0.0.1:9876' });
 * try {
 *   await admin.topics.create({ name: 'orders', type: 'NORMAL', queues: 8, permission: 6 });
 *   for (const { brokerGroup, progress } of await admin.consumerGroups.describe('billing'))
 *     console.log(brokerGroup, progress.map(({ lag }) => lag));
 * } finally {
 *   admin.close();
 * }
 * ```
 */
export class AdminClient {
  /** Topics, their storage and their retention. */
  readonly topics: TopicsApi;
  /** Consumer groups and their offsets. */
  readonly consumerGroups: ConsumerGroupsApi;
  /** Stored messages: lookup, tracing and tailing. */
  readonly messages: MessagesApi;
  /** The dead-letter queues of consumer groups. */
  readonly deadLetters: DeadLettersApi;
  /** Delayed messages that are not due yet. */
  readonly delayedMessages: DelayedMessagesApi;
  /** The lite topics of topics of type `LITE`. */
  readonly liteTopics: LiteTopicsApi;
  /** Exact copies of stored messages, for tools such as the mirror. */
  readonly copies: CopiesApi;
  /** Transactional messages. */
  readonly transactions: TransactionsApi;
  /** Connected producers and consumers. */
  readonly clients: ClientsApi;
  /** Broker groups, their leadership and their membership in the cluster. */
  readonly brokerGroups: BrokerGroupsApi;
  /** The replicas of broker groups. */
  readonly replicas: ReplicasApi;
  /** Users and their ACLs. */
  readonly access: AccessApi;
  /** The audit log, and the clients that are refused. */
  readonly audit: AuditApi;
  /** Canary lanes of consumer groups. */
  readonly lanes: LanesApi;
  /** Quotas of users, namespaces, topics and consumer groups. */
  readonly quotas: QuotasApi;
  /** The progress of a migration from a running Apache RocketMQ cluster. */
  readonly migration: MigrationApi;
  /** Broker settings. */
  readonly settings: SettingsApi;
  /** Health and Raft status of the whole cluster. */
  readonly cluster: ClusterApi;
  readonly #calls: AdminCalls;

  /**
   * Creates a client. Connections are opened on first use.
   * @throws MqError `CONFIG_INVALID` if no address is given, or an address is malformed
   */
  constructor(options: AdminClientOptions) {
    const calls = new AdminCalls(options);
    this.#calls = calls;
    this.topics = new TopicsApi(calls);
    this.consumerGroups = new ConsumerGroupsApi(calls);
    this.messages = new MessagesApi(calls);
    this.deadLetters = new DeadLettersApi(calls);
    this.delayedMessages = new DelayedMessagesApi(calls);
    this.liteTopics = new LiteTopicsApi(calls);
    this.copies = new CopiesApi(calls);
    this.transactions = new TransactionsApi(calls);
    this.clients = new ClientsApi(calls);
    this.brokerGroups = new BrokerGroupsApi(calls);
    this.replicas = new ReplicasApi(calls);
    this.access = new AccessApi(calls);
    this.audit = new AuditApi(calls);
    this.lanes = new LanesApi(calls, this.consumerGroups);
    this.quotas = new QuotasApi(calls);
    this.migration = new MigrationApi(calls);
    this.settings = new SettingsApi(calls);
    this.cluster = new ClusterApi(calls);
  }

  /** Closes all connections. The client cannot be used afterward. */
  close(): void {
    this.#calls.close();
  }
}
