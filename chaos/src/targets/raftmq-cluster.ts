import {
  AdminClient,
  ELECTION_CAUSES,
  type RaftGroupStatus,
  type RaftReplicaStatus,
} from '@raftmq/client';
import { REMOTING_DUPLICATES, type Guarantees } from '../checkers/rules.js';
import { type HistoryWriter } from '../history/files.js';
import { nowMs } from '../util/time.js';
import { checkListens } from './listens.js';
import { type Minio } from '../machines/minio.js';
import { type Server } from '../machines/server.js';
import { type Login } from '../clients/sdk.js';
import { RevokedUsers, type Entry } from './revoked-users.js';
import { type SmallDisks } from './small-disks.js';
import { ATTEMPTS_MAX, QUEUES, type Cluster, type Standby, type TopicType } from './target.js';

/** The settings of each durability mode. The first mode is the broker default. */
export const DURABILITIES = {
  SYNC_FLUSH: { brokerRole: 'SYNC_DOUBLE_WRITE', flushDiskType: 'SYNC_FLUSH' },
  ASYNC_FLUSH: { brokerRole: 'SYNC_DOUBLE_WRITE', flushDiskType: 'ASYNC_FLUSH' },
  'ASYNC+SYNC_FLUSH': { brokerRole: 'ASYNC', flushDiskType: 'SYNC_FLUSH' },
  'ASYNC+ASYNC_FLUSH': { brokerRole: 'ASYNC', flushDiskType: 'ASYNC_FLUSH' },
} as const;
export type Durability = keyof typeof DURABILITIES;

/** The default of `flushIntervalMs`, and time for the sync that follows it on a busy machine. */
const UNFLUSHED_MS = 200 + 800;
/** The default of `maxAsyncLagMs`. */
const UNREPLICATED_MS = 1_000;
const NODE_ID_MAX = 31;
const READ_AND_WRITE = 6;
/** Short, because the caller repeats the scrub, and restarts the brokers that have exited. */
const SCRUB_WAIT_MS = 5_000;

/** The guarantees of a durability mode, as stated in docs/concepts/replication.md. */
export function guaranteesOf(durability: Durability): Guarantees {
  const { brokerRole, flushDiskType } = DURABILITIES[durability];
  return {
    blackoutLossMs: flushDiskType === 'ASYNC_FLUSH' ? UNFLUSHED_MS : 0,
    failoverLossMs: brokerRole === 'ASYNC' ? UNREPLICATED_MS : 0,
    notPromised: [],
    duplicates: REMOTING_DUPLICATES,
  };
}

export interface Replica {
  id: number;
  readonly server: Server;
  /** The address that clients connect to. */
  readonly address: string;
  /** Set for replicas that can be added to the group. */
  readonly raftAddress?: string;
}

interface Logins {
  readonly admin: Login;
  readonly application: Login;
}

/** A local or external RaftMQ broker group, controlled through the admin API. */
export class RaftMqCluster implements Cluster {
  readonly nameServers: readonly Server[];
  readonly logins: Logins;
  nameServerEndpoints: string | undefined;
  witness: Server | undefined;
  standby: Standby | undefined;
  neighbor: RaftMqCluster | undefined;
  revokedUsers: RevokedUsers | undefined;
  smallDisks: SmallDisks | undefined;
  minio: Minio | undefined;
  readonly #group: string;
  readonly #replicas: readonly Replica[];
  readonly #admin: AdminClient;
  /** The commit index at the previous health check; null if that check passed. */
  #goalIndex: number | null = null;
  #history: HistoryWriter | undefined;
  /** By term, the position in `ELECTION_CAUSES` of the cause that is in the history. */
  readonly #causes = new Map<number, number>();

  constructor(
    group: string,
    replicas: readonly Replica[],
    nameServers: readonly Server[],
    logins: Logins = { admin: {}, application: {} },
  ) {
    this.logins = logins;
    this.#group = group;
    this.#replicas = replicas;
    this.nameServers = nameServers;
    this.#admin = new AdminClient({ ...logins.admin, endpoints: this.endpoints });
  }

  get endpoints(): string {
    return this.#replicas.map(({ address }) => address).join(';');
  }

  get brokers(): readonly Server[] {
    return this.#replicas.map(({ server }) => server);
  }

  /** Makes this a secured cluster whose users the test runner creates and revokes. */
  manageUsers(): void {
    const entries = (): Entry[] =>
      [this, this.neighbor ?? []].flat().flatMap((one) =>
        one.#replicas.map(({ id, server, address }) => ({
          name: server.name,
          address,
          brokerGroup: one.#group,
          nodeId: id,
        })),
      );
    this.revokedUsers = new RevokedUsers(this.#admin, this.logins.admin.tls, this.#group, entries);
  }

  async createUsers(): Promise<void> {
    if (this.revokedUsers === undefined) return;
    const { accessKey, secretKey } = this.logins.application.credentials!;
    await this.#admin.access.createUser({
      name: accessKey,
      password: secretKey,
      acl: [
        { resource: 'Topic:chaos-*', actions: ['Pub', 'Sub'] },
        { resource: 'Group:chaos-*', actions: ['Sub'] },
      ],
    });
  }

  async createTopic(name: string, type: TopicType): Promise<void> {
    await this.#admin.topics.createOrUpdate(
      { name, type, queues: QUEUES, permission: READ_AND_WRITE },
      { brokerGroup: this.#group },
    );
  }

  async createGroup(name: string, fifo: boolean, maxAttempts = ATTEMPTS_MAX): Promise<void> {
    await this.#admin.consumerGroups.createOrUpdate({ name, fifo, maxAttempts });
  }

  async startAtFirst(consumerGroup: string, topic: string): Promise<void> {
    await this.#admin.consumerGroups.resetOffsets({
      consumerGroup,
      topic,
      target: { kind: 'beginning' },
    });
  }

  async leader(): Promise<Server | null> {
    const leader = leaderOf(await this.#status({ digest: false }));
    return this.#replicas.find(({ id }) => id === leader?.id)?.server ?? null;
  }

  recordLeaders(history: HistoryWriter): void {
    this.#history = history;
  }

  async recordElections(): Promise<void> {
    const diagnosis = await this.#admin.cluster.diagnose().catch(() => null);
    for (const { brokerGroup, term, cause } of diagnosis?.leaderChanges ?? []) {
      // The replica that knows the cause best may respond late, or lose its disk.
      const rank = ELECTION_CAUSES.indexOf(cause);
      if (brokerGroup !== this.#group || rank <= (this.#causes.get(term) ?? -1)) continue;
      this.#causes.set(term, rank);
      this.#history?.add({ op: 'election', atMs: nowMs(), term, cause });
    }
  }

  async checkHealthy(): Promise<void> {
    // A status request makes every replica compute a digest, so wait until all are listening.
    for (const { address } of this.#replicas) await checkListens(address);
    const { replicas, witness } = await this.#status();
    const committed = replicas.find(({ role }) => role === 'leader')?.commitIndex;
    const goalIndex = this.#goalIndex ?? committed;
    this.#goalIndex = committed ?? null;
    for (const { id, server } of this.#replicas) {
      const replica = replicas.find((one) => one.id === id);
      if (replica?.up !== true) throw new Error(`${server.name} does not respond`);
      if (replica.refusal !== undefined) throw new Error(`${server.name}: ${replica.refusal}`);
      if (replica.recovery !== undefined)
        throw new Error(`${server.name} is recovering (${replica.recovery})`);
      if (replica.superseded === true)
        throw new Error(`${server.name} has not rejoined as the slave`);
      if (replica.appliedIndex < (goalIndex ?? 0))
        throw new Error(
          `${server.name} has applied ${replica.appliedIndex} of ${goalIndex} entries`,
        );
    }
    if (committed === undefined) throw new Error('there is no leader');
    if (this.witness !== undefined && (witness?.state !== 'active' || witness.soleId >= 0))
      throw new Error(`the witness reports ${JSON.stringify(witness)}`);
    this.#goalIndex = null;
  }

  async checkEqual(): Promise<void> {
    const states = (await this.#status()).replicas.map(
      ({ digest, appliedIndex }) => `${digest} at entry ${appliedIndex}`,
    );
    if (new Set(states).size > 1) throw new Error(states.join(', '));
    await this.neighbor?.checkEqual();
  }

  diagnose(): Promise<readonly string[]> {
    return this.#admin.cluster.diagnose().then(
      ({ findings }) => [...new Set(findings.map(({ code }) => code))],
      () => ['unreachable'],
    );
  }

  async scrub(): Promise<{ found: number; problems: readonly string[] }> {
    const options = { brokerGroup: this.#group, timeoutMs: SCRUB_WAIT_MS };
    const { replicas } = await this.#admin.replicas.scrub(options);
    return {
      found: replicas.flatMap(({ damage }) => damage).reduce((sum, one) => sum + one.found, 0),
      problems: replicas
        .filter(({ state }) => state === 'damaged' || state === 'failed')
        .map(
          ({ nodeId, damage, failure }) =>
            `replica ${nodeId}: ${failure || JSON.stringify(damage)}`,
        ),
    };
  }

  transfer(to: Server): Promise<void> {
    return this.#admin.brokerGroups.transferLeadership(this.#group, {
      to: this.#replicas.find(({ server }) => server === to)!.id,
    });
  }

  async promote(): Promise<void> {
    await this.#admin.replicas.promote({ brokerGroup: this.#group });
  }

  get canAdd(): boolean {
    return this.#replicas.every(({ id }) => id < NODE_ID_MAX);
  }

  async changeMembers(kind: 'add' | 'remove', broker: Server): Promise<void> {
    const replica = this.#replicas.find(({ server }) => server === broker)!;
    const { id, raftAddress, address } = replica;
    const name = kind === 'add' ? `${id}@${raftAddress}@${address}` : `${id}`;
    await this.#admin.replicas[kind]({ brokerGroup: this.#group, replicas: [name] });
    if (kind === 'remove') replica.id = Math.max(...this.#replicas.map((one) => one.id)) + 1;
  }

  close(): void {
    this.#admin.close();
    this.smallDisks?.close();
    this.minio?.close();
    this.neighbor?.close();
    this.standby?.cluster.close();
  }

  async #status(options = { digest: true }): Promise<RaftGroupStatus> {
    const fromMs = nowMs();
    const status = (await this.#admin.cluster.raftStatus(options)).find(
      ({ group }) => group === this.#group,
    );
    if (status === undefined)
      throw new Error(`there is no broker group ${this.#group} at ${this.endpoints}`);
    const leader = leaderOf(status);
    if (leader !== undefined) {
      const progress = {
        term: status.term,
        lastIndex: leader.lastIndex,
        commitIndex: leader.commitIndex,
      };
      this.#history?.add({ op: 'leader-status', fromMs, toMs: nowMs(), ...progress });
    }
    return status;
  }
}

function leaderOf({ leader, replicas }: RaftGroupStatus): RaftReplicaStatus | undefined {
  return replicas.find(({ id, role }) => id === leader && role === 'leader');
}
