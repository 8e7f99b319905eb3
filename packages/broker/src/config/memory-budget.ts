/*
 * The memory budget: the limit of a replica, and the sizes that follow from it (ADR 0086).
 *
 * Caches, tables and archive buffers have their full size from 1 GiB on, and shrink in proportion
 * below it. `MemoryWatermark` limits what clients add.
 */

import { totalmem } from 'node:os';
import { IDLE_PAGE_BYTES_MAX, MqError } from '@raftmq/base';
import {
  ARCHIVE_STORE_LIMITS,
  commitLogSettings,
  JOB_TABLE_BYTES_MAX,
  WRITE_BUFFER_MAX_BYTES,
  WRITE_LIMITS,
} from '@raftmq/broker-store';
import { timerSettings } from '../leader/timers/settings.js';
import { stateSettings } from '../state/settings.js';

const MIB = 1024 * 1024;
const LIMIT_BYTES_MIN = 512 * MIB;
const FULL_SIZE_LIMIT_BYTES = 1024 * MIB;

interface LimitSettings {
  readonly memoryLimitBytes: number;
  readonly groups: number;
}

/** The settings whose defaults are for a limit of 1 GiB or more. */
type SizeSettings = Record<'cacheBytes' | 'maxSendDedupEntries' | 'maxLoadedTimerBytes', number>;

/** The sizes that no setting controls. */
export interface MemoryBudget {
  /** This replica's share of the limit of the process. */
  readonly limitBytes: number;
  /** See `pagePool.idleBytesMax`. */
  readonly idlePageBytes: number;
  /** Each of the two write buffers of the state store. */
  readonly stateBufferBytes: number;
  readonly archiveReads: Record<'blockCacheBytes' | 'pageCacheBytes' | 'filterBytes', number>;
  /** See `ArchiveWriteLimits.bufferBytes`. */
  readonly archiveBufferBytes: number;
  /** See `ArchiveJob.maxTableBytes`. */
  readonly archiveTableBytes: number;
}

/** The memory limit: `given`, or else that of the container or machine. */
function memoryLimit(given: number): number {
  if (given > 0) return given;
  // 0, or a number beyond all memory, where nothing is limited.
  const container = process.constrainedMemory();
  return container > 0 ? Math.min(container, totalmem()) : totalmem();
}

/** @throws MqError CONFIG_INVALID if a replica would have less than the smallest supported limit */
export function checkMemoryLimit({ memoryLimitBytes, groups }: LimitSettings): void {
  const limitBytes = memoryLimit(memoryLimitBytes);
  if (limitBytes >= groups * LIMIT_BYTES_MIN) return;
  const source =
    memoryLimitBytes > 0 ? 'setting "memoryLimitBytes"' : 'the memory of the container or machine';
  const needs = groups === 1 ? 'a broker needs' : `${groups} broker groups in one process need`;
  throw new MqError(
    'CONFIG_INVALID',
    `${source} is ${Math.floor(limitBytes / MIB)} MiB, and ${needs} at least ${(groups * LIMIT_BYTES_MIN) / MIB} MiB: raise the limit`,
  );
}

export function memoryBudget(settings: LimitSettings): MemoryBudget {
  const scale = scaleOf(settings);
  const scaled = (fullBytes: number): number => Math.ceil(scale * fullBytes);
  return {
    limitBytes: replicaLimitBytes(settings),
    idlePageBytes: scaled(IDLE_PAGE_BYTES_MAX),
    stateBufferBytes: scaled(WRITE_BUFFER_MAX_BYTES),
    archiveReads: {
      blockCacheBytes: scaled(ARCHIVE_STORE_LIMITS.blockCacheBytes),
      pageCacheBytes: scaled(ARCHIVE_STORE_LIMITS.pageCacheBytes),
      filterBytes: scaled(ARCHIVE_STORE_LIMITS.filterBytes),
    },
    // A job comes on top of everything else, with a thread whose own memory does not shrink.
    archiveBufferBytes: scaled(scale * WRITE_LIMITS.bufferBytes),
    archiveTableBytes: scaled(scale * JOB_TABLE_BYTES_MAX),
  };
}

/** Lowers the sizes that are at their defaults to fit the limit. Any other value is kept. */
export function withinMemoryBudget<T extends LimitSettings & SizeSettings>(settings: T): T {
  const table = { ...commitLogSettings, ...stateSettings, ...timerSettings };
  const scale = scaleOf(settings);
  const scaled = (name: keyof SizeSettings): number =>
    settings[name] === table[name].default ? Math.ceil(scale * settings[name]) : settings[name];
  return {
    ...settings,
    cacheBytes: scaled('cacheBytes'),
    // Rounded up to a power of two, so a limit just below 1 GiB keeps the whole window.
    maxSendDedupEntries: scaled('maxSendDedupEntries'),
    maxLoadedTimerBytes: scaled('maxLoadedTimerBytes'),
  };
}

function replicaLimitBytes({ memoryLimitBytes, groups }: LimitSettings): number {
  return memoryLimit(memoryLimitBytes) / groups;
}

function scaleOf(settings: LimitSettings): number {
  return Math.min(1, replicaLimitBytes(settings) / FULL_SIZE_LIMIT_BYTES);
}
