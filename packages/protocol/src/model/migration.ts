/*
 * The progress of a migration from a running Apache RocketMQ cluster (ADR 0084). `raftmq migrate`
 * writes it, and brokers derive from it what they register at that cluster's NameServers.
 */
import { type WallMs } from '@raftmq/base';
import { READ_WRITE, READABLE, WRITABLE } from './topic.js';

/** The phases of a topic, in the order of a switch and of the rollback that follows it. */
export const MIGRATION_PHASES = [
  'preparing',
  'switch-paused',
  'switching',
  'switched',
  'rollback-paused',
  'rolling-back',
  'rolled-back',
] as const;

/**
 * - `preparing`: the new queues are readable, and sends go to the old brokers.
 * - `switch-paused`, `rollback-paused`: no queue need be writable, for at most `pauseMs`. Only with an order.
 * - `switching`, `switched`: sends go to RaftMQ.
 * - `rolling-back`, `rolled-back`: sends go to the old brokers, and the new queues stay readable.
 */
export type MigrationPhase = (typeof MIGRATION_PHASES)[number];

/** The values of {@link MigrationOrder}. */
export const MIGRATION_ORDERS = ['none', 'keep', 'strict'] as const;

/**
 * - `none`: consumers read the old and the new queues at the same time.
 * - `keep`: consumers first drain the queues that the sends have left.
 * - `strict`: in addition, sends pause until all producers have left those queues.
 */
export type MigrationOrder = (typeof MIGRATION_ORDERS)[number];

/** The part of a migration that concerns the whole cluster. */
export interface ClusterMigration {
  /** Counts the changes, from 1. */
  readonly revision: number;
  /** The NameServers of the old cluster, each as `host:port`. */
  readonly nameservers: readonly string[];
  /** Every broker group that the old cluster has had since the join. */
  readonly oldBrokers: readonly string[];
  /** The old broker groups that may stop. */
  readonly drainedBrokers: readonly string[];
  /**
   * What stays behind and is not waited for, each as `topic:NAME`, `group:NAME` or `broker:NAME`, and the
   * risks that the operator has accepted, as `release:`, `nameserver:`, `setting:` or `client:` and a name.
   */
  readonly except: readonly string[];
  /** Whether RaftMQ also serves the topics that are created from now on. */
  readonly isFinishing: boolean;
}

/** The migration of one topic, from its first switch on. */
export interface TopicMigration {
  /** The name of the topic. */
  readonly name: string;
  /** Counts the changes, from 1. */
  readonly revision: number;
  /** Where the sends go, and whether a step is in progress. */
  readonly phase: MigrationPhase;
  /** How the order of messages is kept. */
  readonly order: MigrationOrder;
  /** The consumer groups that get no messages from RaftMQ until they have drained the old queues. */
  readonly heldGroups: readonly string[];
  /** The permission bits that the topic had at each old broker group before the switch. */
  readonly oldPermissions: readonly {
    /** The name of the old broker group. */
    readonly brokerGroup: string;
    /** RocketMQ's `perm`. */
    readonly permission: number;
  }[];
  /** The longest time for a paused phase. In any other phase, it is above 0 only if a pause has run out. */
  readonly pauseMs: number;
  /** When the broker stored this revision, in Unix milliseconds. */
  readonly changedAtMs: number;
}

/** The right of one command to change the migration. Its holder renews it with a new revision. */
export interface MigrationLease {
  /** Counts the changes, from 1. */
  readonly revision: number;
  /** The revision with which the holder acquired it, or last asked the brokers to register again. */
  readonly firstRevision: number;
  /** Describes the command; '' after it has released the lease. */
  readonly holder: string;
  /** When the broker stored this revision, in Unix milliseconds. */
  readonly changedAtMs: number;
}

/** A lease that was not renewed for this long has expired. */
export const MIGRATION_LEASE_MS = 10_000;

/** Whether a command is running. A step of the clock in either direction ends a lease. */
export function isLeased(lease: MigrationLease | null, nowMs: WallMs): boolean {
  if (lease === null || lease.holder === '') return false;
  return Math.abs(nowMs - lease.changedAtMs) < MIGRATION_LEASE_MS;
}

/**
 * Rises when a command starts, and when it ends or dies. Brokers then register all their topics again,
 * because the command may have changed a route at a NameServer.
 */
export function repairRevision(lease: MigrationLease | null, nowMs: WallMs): number {
  if (lease === null) return 0;
  return isLeased(lease, nowMs) ? 2 * lease.firstRevision : 2 * lease.revision + 1;
}

/** Whether sends may fail in the phase. */
export function isPaused(phase: MigrationPhase): boolean {
  return phase === 'switch-paused' || phase === 'rollback-paused';
}

/** The record as it applies at a time. A pause that has run out gives the sends to RaftMQ. */
export function topicMigrationAt(record: TopicMigration, nowMs: WallMs): TopicMigration {
  const { phase, pauseMs, changedAtMs } = record;
  if (!isPaused(phase) || Math.abs(nowMs - changedAtMs) < pauseMs) return record;
  return { ...record, phase: phase === 'switch-paused' ? 'switching' : 'switched' };
}

/**
 * What the old cluster's routes show of RaftMQ's queues for a topic of an application.
 * @param record null before its first switch
 * @returns null if they must not have the queues
 */
export function shownQueues(
  cluster: Pick<ClusterMigration, 'isFinishing' | 'except'>,
  topic: string,
  record: Pick<TopicMigration, 'phase' | 'oldPermissions'> | null,
): ShownQueues | null {
  if (record === null) {
    const isServed = cluster.isFinishing && !cluster.except.includes(`topic:${topic}`);
    return isServed ? { permission: READ_WRITE, writers: [] } : null;
  }
  const permission = shownPermission(record.phase);
  const writers = record.oldPermissions.flatMap((one) =>
    permission === READ_WRITE || (one.permission & WRITABLE) === 0 ? [] : one.brokerGroup,
  );
  return { permission, writers };
}

/** The result of {@link shownQueues}. */
export interface ShownQueues {
  /** The permission bits that routes may show. */
  readonly permission: number;
  /**
   * The old broker groups that take the sends. Without one of them, the route would stop the producers,
   * which keep their previous route as long as a NameServer has none.
   */
  readonly writers: readonly string[];
}

/** The permission bits that routes may show for the new queues in a phase. */
function shownPermission(phase: MigrationPhase): number {
  return phase === 'switching' || phase === 'switched' ? READ_WRITE : READABLE;
}

/** Whether the phase is the result of a complete step. */
export function isSettled(phase: MigrationPhase): boolean {
  return phase === 'switched' || phase === 'rolled-back';
}
