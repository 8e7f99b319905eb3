import { formatHostPort, PeriodicTask } from '@raftmq/base';
import { PasswordCipher, type Authorizer } from '@raftmq/auth';
import { type MetadataSync } from '../cluster/metadata/metadata-sync.js';
import { UserCatchUp } from '../cluster/metadata/user-catch-up.js';
import { UserSync } from '../cluster/metadata/user-sync.js';
import { type MessagingService } from '../leader/messaging-service.js';
import { AdminBootstrap, type FirstAdmin } from '../leader/users/first-admin.js';
import { UserChanges } from '../leader/users/user-changes.js';
import { UserStore } from '../leader/users/user-store.js';
import { publishLearned, sweepUsers } from '../leader/users/user-sweep.js';
import { type LogFreshness } from '../maintenance/health/log-freshness.js';
import { type Replica } from './replica.js';
import { type ApiServices, type Users } from '../api/common/services.js';
import { type NodeContext } from './context.js';

/** Changes of users that follow each other within this time share a checkpoint. */
const CHECKPOINT_DELAY_MS = 50;
const CHECKPOINT_RETRY_MS = 5_000;

export interface UsersParts extends NodeContext {
  readonly admin: FirstAdmin | null;
  readonly showPassword: (name: string, password: string) => void;
  readonly authorizer: Authorizer;
  readonly freshness: LogFreshness;
  readonly replica: Replica;
  readonly messaging: MessagingService;
  readonly api: ApiServices;
  readonly metadataSync: MetadataSync;
}

/**
 * Connects the user store to the authorizer.
 * @returns in `maintain`, what the leader must run after each round of the metadata sync
 */
export function openUsers(parts: UsersParts): { users: Users; maintain: () => Promise<void> } {
  const { settings, admin, authorizer, replica, messaging, metadataSync, logger } = parts;
  const { cluster: metadata } = messaging;
  const { secret } = authorizer;
  const store = new UserStore(metadata.table, secret === null ? null : new PasswordCipher(secret));
  authorizer.useDirectory(store);
  const otherReplicas = () =>
    parts.addresses.forPeers().filter(({ nodeId }) => nodeId !== settings.nodeId);
  const catchUp = new UserCatchUp({
    cluster: settings.cluster,
    store,
    exchange: metadataSync.exchange,
    freshness: parts.freshness,
    brokers: async () => [
      ...otherReplicas().map(({ host, port }) => formatHostPort(host, port)),
      ...(await metadataSync.otherAddresses()),
    ],
    channel: parts.api.channel,
    audit: authorizer.audit,
    clock: parts.clock,
    logger,
  });
  const sync = new UserSync({
    brokerGroup: settings.brokerGroup,
    store,
    catchUp,
    otherIds: () => parts.addresses.otherIds,
    metadata,
    sync: metadataSync,
    peers: parts.api.peers,
    role: () => messaging.role,
    appliedIndex: () => replica.state.appliedIndex,
    isWithoutMaster: () => replica.driver.status().isWithoutMaster,
    isUnrepaired: () => (replica.driver.status().repair?.silentPeers ?? null) !== null,
    clock: parts.clock,
  });
  parts.lifecycle.opened('users', () => {
    sync.stop();
    catchUp.task.stop();
  });
  const common = { store, metadata, clock: parts.clock };
  const changes = new UserChanges({
    ...common,
    propagate: (records) => sync.propagateToAll(records),
  });
  const bootstrap =
    admin && new AdminBootstrap({ ...common, admin, changes, logger, show: parts.showPassword });
  const maintain = async (): Promise<void> => {
    if (store.isReady) await publishLearned(store, metadata);
    await bootstrap?.run();
    if (!store.isReady) store.setReady();
    await sweepUsers(store, metadata);
  };
  if (settings.accessControl !== 'off') {
    void sync.start();
    catchUp.task.start();
    checkpointUsers(parts, store);
  }
  return { users: { store, changes, sync, catchUp }, maintain };
}

/**
 * Writes a durable checkpoint after each change of users. A replica that starts without a leader
 * applies no entry beyond its checkpoint, and must still recognize the operator.
 */
function checkpointUsers({ replica, clock, lifecycle }: UsersParts, store: UserStore): void {
  const { checkpoints, state } = replica;
  let changedIndex = 0;
  const task = new PeriodicTask({
    clock,
    intervalMs: CHECKPOINT_RETRY_MS,
    run: () => (checkpoints.savedIndex < changedIndex ? checkpoints.saveDurably() : undefined),
    // The replica has already handled the failure.
    onError: () => task.stop(),
  });
  store.watch(() => {
    changedIndex = state.appliedIndex;
    task.wake(CHECKPOINT_DELAY_MS);
  });
  task.start();
  lifecycle.opened('checkpoints of users', () => task.stop());
}
