/*
 * The progress of a migration from a running Apache RocketMQ cluster (ADR 0084). `raftmq migrate`
 * writes it, and brokers derive from it what they register at that cluster's NameServers.
 */
import { READ_WRITE, READABLE } from './topic.js';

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
 * - `switch-paused`, `rollback-paused`: no queue is writable. Only with the order `strict`.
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
  /** What stays behind and is not waited for, each as `topic:NAME`, `group:NAME` or `broker:NAME`. */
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
  /** When the broker stored this revision, in Unix milliseconds. */
  readonly changedAtMs: number;
}

/** The permission bits that routes may show for the new queues in a phase. */
export function shownPermission(phase: MigrationPhase): number {
  return phase === 'switching' || phase === 'switched' ? READ_WRITE : READABLE;
}

/** Whether the phase is the result of a complete step. */
export function isSettled(phase: MigrationPhase): boolean {
  return phase === 'switched' || phase === 'rolled-back';
}
