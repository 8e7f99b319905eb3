import { MqError } from '@raftmq/base';
import {
  AdminClient,
  type AdminClientOptions,
  type ClientCredentials,
  type ClientOptions,
  type Identity,
} from '@raftmq/client';
import { type ListBudget } from './list-budget.js';
import { SharedLists } from './shared-lists.js';

/** Where the cluster is. The console has no credentials of its own. */
export type ClusterAddress = Pick<AdminClientOptions, 'namesrv' | 'endpoints' | 'tls'>;

/** A disabled user or a changed password is noticed within this time. */
const IDENTITY_MS = 1_000;
const OUTAGE_CODES: readonly MqError['code'][] = ['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'];

/** The connection to the cluster of one user, shared by all requests with the same credentials. */
export class Caller {
  /** Distinguishes credentials without revealing them. */
  readonly key: string;
  readonly credentials: ClientCredentials | null;
  readonly admin: AdminClient;
  readonly lists: SharedLists;
  readonly #cluster: ClusterAddress;
  #known: Identity | null = null;
  #isConfirmed = false;
  #checkedAtMs = -Infinity;
  #checking: Promise<Identity> | null = null;
  #uses = 0;
  #closing = false;

  constructor(
    cluster: ClusterAddress,
    key: string,
    credentials: ClientCredentials | null,
    budget: ListBudget,
  ) {
    this.#cluster = cluster;
    this.key = key;
    this.credentials = credentials;
    this.admin = new AdminClient({ ...cluster, credentials, polling: true });
    this.lists = new SharedLists(this.admin, budget);
  }

  /** The latest result of {@link identify}; null before the first. */
  get known(): Identity | null {
    return this.#known;
  }

  /** Whether a broker with current users has returned {@link known}. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }

  /**
   * Asks the cluster who the caller is; `user` is null if it does not accept the credentials.
   * @throws MqError if the cluster does not respond
   */
  identify(maxAgeMs = IDENTITY_MS): Promise<Identity> {
    if (this.#known !== null && performance.now() - this.#checkedAtMs < maxAgeMs)
      return Promise.resolve(this.#known);
    return (this.#checking ??= this.#ask().finally(() => (this.#checking = null)));
  }

  async #ask(): Promise<Identity> {
    try {
      this.#known = await this.#whoAmI();
    } catch (error) {
      if ((error as MqError).code !== 'UNAUTHORIZED') throw error;
      const anonymous = { user: null, readOnly: false, restricted: false, revision: 0 };
      this.#known = { mode: 'enforce', hasUsers: true, ...anonymous };
    } finally {
      this.#checkedAtMs = performance.now();
    }
    return this.#known;
  }

  /** Outdated users decide only if no broker has current ones. */
  async #whoAmI(): Promise<Identity> {
    const { access } = this.admin;
    try {
      const identity = await access.whoAmI();
      this.#isConfirmed = true;
      return identity;
    } catch (error) {
      if (this.credentials === null || !OUTAGE_CODES.includes((error as MqError).code)) throw error;
      const identity = await access.whoAmI({ lastKnown: true }).catch((second: MqError) => {
        throw second.code === 'UNAUTHORIZED' ? second : error;
      });
      this.#isConfirmed &&= identity.revision === this.#known?.revision;
      return identity;
    }
  }

  /** The options of a producer or consumer that acts as this caller. */
  async clientOptions(): Promise<ClientOptions> {
    const { endpoints = await this.#brokers(), tls = null } = this.#cluster;
    return { endpoints, tls, credentials: this.credentials };
  }

  async #brokers(): Promise<string> {
    const addresses = (await this.admin.brokerGroups.list({ bestEffort: true }))
      .filter(({ isDown }) => !isDown)
      .flatMap(({ replicas }) => replicas.map(({ grpcAddress }) => grpcAddress))
      .filter((address) => address !== '');
    if (addresses.length > 0) return addresses.join(';');
    throw new MqError('HA_NOT_AVAILABLE', 'no registered broker has a gRPC address');
  }

  /** Keeps the connections open until the returned function is called. */
  retain(): () => void {
    this.#uses++;
    return () => {
      if (--this.#uses === 0 && this.#closing) this.admin.close();
    };
  }

  /** Closes the connections when the last request has finished. */
  close(): void {
    this.#closing = true;
    if (this.#uses === 0) this.admin.close();
  }
}
