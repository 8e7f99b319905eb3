import { type BackupStore } from './backup-store.js';
import {
  archiveDirectoryOf,
  listGenerations,
  logDirectoryOf,
  pathsOf,
  writtenAtMs,
  type Generation,
} from './manifest.js';

/** A younger file without a manifest may belong to a run that is still in progress. */
const ABANDONED_AFTER_MS = 24 * 3_600_000;
/** The files that backups write, apart from manifests. Other files are never deleted. */
const STATE_NAME = /^(state-\d{8}T[\d.]+Z(\.tmp)?|manifest-.*\.json\.tmp)$/;
const SEGMENT_NAME = /^\d{20}/;
const ARCHIVE_NAME = /\.(data|index)-\d{8}T[\d.]+Z(\.tmp)?$/;

/** A generation is kept if either rule keeps it. */
export interface BackupRetention {
  /** The number of newest generations to keep; at least 1. */
  readonly keep: number;
  /** Keeps the generations that are younger than this. */
  readonly keepForMs: number;
}

/**
 * Deletes the expired generations of a broker group, and the files that no other generation needs.
 * Call it only after a complete backup. A damaged manifest does not count as a kept generation.
 * @returns the IDs of the deleted generations
 */
export async function expireGenerations(
  store: BackupStore,
  directory: string,
  { keep, keepForMs }: BackupRetention,
  nowMs: number,
): Promise<readonly string[]> {
  const all = await listGenerations(store, directory);
  const oldestKept = all.filter(({ manifest }) => manifest !== null).at(-keep);
  const expired = all
    .slice(0, oldestKept === undefined ? 0 : all.indexOf(oldestKept))
    .filter(({ id }) => keepForMs === 0 || writtenAtMs(id) <= nowMs - keepForMs);
  // Manifests go first, so that a listed generation is always complete.
  for (const { path } of expired) await store.remove(path);

  const kept = all.filter((one) => !expired.includes(one));
  const filesOf = (generations: readonly Generation[]): Set<string> =>
    new Set(generations.flatMap(({ manifest }) => (manifest ? pathsOf(directory, manifest) : [])));
  const needed = filesOf(kept);
  const released = filesOf(expired);
  const isAbandoned = (path: string): boolean => writtenAtMs(path) < nowMs - ABANDONED_AFTER_MS;
  const pathsIn = async (parent: string, pattern: RegExp): Promise<string[]> =>
    (await store.list(parent)).flatMap((name) => (pattern.test(name) ? `${parent}/${name}` : []));
  // A damaged manifest may be repairable, and the files that it needs are unknown.
  if (kept.every(({ manifest }) => manifest !== null))
    for (const path of [
      ...(await pathsIn(directory, STATE_NAME)),
      ...(await pathsIn(logDirectoryOf(directory), SEGMENT_NAME)),
      ...(await pathsIn(archiveDirectoryOf(directory), ARCHIVE_NAME)),
    ])
      if (!needed.has(path) && (released.has(path) || isAbandoned(path))) await store.remove(path);
  await store.discardUploads?.(directory, (path) => writtenAtMs(path) > 0 && isAbandoned(path));
  return expired.map(({ id }) => id);
}
