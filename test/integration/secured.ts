import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { AdminClient, type ClientCredentials, type NewUser } from '@raftmq/client';
import { LocalGroup, startBroker } from './local-group.js';

type Flags = Readonly<Record<string, string>>;

export const CLUSTER_SECRET = 'dummy-cluster-secret-0123456789abcdef';

/** The credentials of a test user. The first admin is `admin`. */
export function credentialsOf(name: string): ClientCredentials {
  return { accessKey: name, secretKey: `dummy-password-of-${name}` };
}

/** Writes a cluster secret and an admin password, and returns the broker settings that use them. */
export function securedFlags(directory: string): Flags {
  const clusterSecretFile = join(directory, 'cluster-secret');
  const adminPasswordFile = join(directory, 'admin-password');
  writeFileSync(clusterSecretFile, CLUSTER_SECRET);
  writeFileSync(adminPasswordFile, credentialsOf('admin').secretKey);
  return { accessControl: 'enforce', clusterSecretFile, adminPasswordFile };
}

/** Waits until a broker accepts the credentials of the first admin or another user. */
export async function awaitLogin(endpoints: string, name = 'admin'): Promise<void> {
  const admin = new AdminClient({ endpoints, credentials: credentialsOf(name) });
  const hasUsers = (): Promise<boolean> =>
    admin.access.whoAmI().then(
      (identity) => identity.hasUsers,
      () => false,
    );
  await waitFor(hasUsers, `${name} can log in at ${endpoints}`).finally(() => admin.close());
}

export interface SecuredOptions {
  /** Their passwords are those of {@link credentialsOf}. */
  readonly users?: readonly Omit<NewUser, 'password'>[];
  /** Default: 1. */
  readonly replicas?: 1 | 3;
  /** More broker settings. They override those of {@link securedFlags}. */
  readonly flags?: Flags;
}

/** One broker group in this process that enforces access control. */
export class SecuredCluster {
  readonly directory = mkdtempSync(join(tmpdir(), 'raftmq-secured-'));
  /** The settings that secure the brokers. */
  readonly flags = securedFlags(this.directory);
  /** The client addresses of the replicas. Each serves gRPC and remoting. */
  addresses: readonly string[] = [];
  /** Only with three replicas. */
  group!: LocalGroup;
  #single: Broker | null = null;
  readonly #clients = new Map<string, AdminClient>();

  static async start(options: SecuredOptions = {}): Promise<SecuredCluster> {
    const cluster = new SecuredCluster();
    const flags = { ...cluster.flags, ...options.flags };
    if (options.replicas === 3) {
      cluster.group = await LocalGroup.start(flags);
      cluster.addresses = cluster.group.endpoints.split(';');
    } else {
      cluster.#single = await startBroker({ dataDir: join(cluster.directory, 'data'), ...flags });
      cluster.addresses = [cluster.#single.grpcAddress];
    }
    for (const address of cluster.addresses) await awaitLogin(address);
    for (const user of options.users ?? []) await cluster.addUser(user);
    return cluster;
  }

  get endpoints(): string {
    return this.addresses.join(';');
  }

  /** The client of the first admin. */
  get admin(): AdminClient {
    return this.as('admin');
  }

  /** The client of a user. It is closed with the cluster. */
  as(name: string, endpoints = this.endpoints): AdminClient {
    const key = `${name} ${endpoints}`;
    if (!this.#clients.has(key))
      this.#clients.set(key, new AdminClient({ endpoints, credentials: credentialsOf(name) }));
    return this.#clients.get(key)!;
  }

  async addUser(user: Omit<NewUser, 'password'>): Promise<ClientCredentials> {
    const credentials = credentialsOf(user.name);
    await this.admin.access.createUser({ ...user, password: credentials.secretKey });
    return credentials;
  }

  async close(): Promise<void> {
    for (const client of this.#clients.values()) client.close();
    await (this.#single?.stop() ?? this.group.close());
    rmSync(this.directory, { recursive: true, force: true });
  }
}
