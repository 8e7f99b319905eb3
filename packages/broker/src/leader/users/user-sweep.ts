import { schedulerOf, Slicer, systemClock } from '@raftmq/base';
import { keyIdOf } from '@raftmq/auth';
import { METADATA, type MetadataRecord } from '@raftmq/broker-store/schema';
import { newRecord, type MetadataTable } from '../../state/tables/metadata-table.js';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { parseKey, passwordKey } from './user-records.js';
import { type UserStore } from './user-store.js';

/** Beyond this number, the oldest deletion markers become tombstones, which expire. */
const MARKERS_MAX = 100_000;
const RECORDS_PER_ENTRY = 1_000;
const REVISION_DIGITS = 6;

/**
 * On the leader: re-encrypts passwords after a rotation of the cluster secret, and removes the
 * records of users that no longer exist.
 */
export async function sweepUsers(
  store: UserStore,
  metadata: Pick<ClusterMetadata, 'table' | 'publish'>,
): Promise<void> {
  const { table } = metadata;
  while (store.unswept.size > 0) {
    await store.decoded();
    const names: string[] = [];
    const records: MetadataRecord[] = [];
    for (const name of store.unswept) {
      names.push(name);
      store.unswept.delete(name);
      records.push(...obsolete(store, table, name), ...reencrypted(store, table, name));
      if (Math.max(records.length, names.length) >= RECORDS_PER_ENTRY) break;
    }
    try {
      do await metadata.publish(records.splice(0, RECORDS_PER_ENTRY));
      while (records.length > 0);
      if (store.unswept.size > 0) await schedulerOf(systemClock).wait('background');
    } catch (error) {
      for (const name of names) store.unswept.add(name);
      throw error;
    }
  }
  if (store.markers.size <= MARKERS_MAX) return;
  let oldest: MetadataRecord[] = [];
  const prune = (): void => {
    oldest = oldest
      .sort((a, b) => a.version.counter - b.version.counter)
      .slice(0, RECORDS_PER_ENTRY);
  };
  await new Slicer(systemClock).each(store.markers, (key) => {
    if (oldest.push(table.row(key)!.record) === 2 * RECORDS_PER_ENTRY) prune();
  });
  prune();
  await metadata.publish(oldest.map((record) => revised(record, null)));
}

/** On the leader: writes to the log what this replica learned while it had no leader. */
export async function publishLearned(
  store: UserStore,
  metadata: Pick<ClusterMetadata, 'publish'>,
): Promise<void> {
  const records = store.learned();
  while (records.length > 0) await metadata.publish(records.splice(0, RECORDS_PER_ENTRY));
}

/** Records of a newer generation stay: its `user` record may still be on its way. */
function obsolete(store: UserStore, table: MetadataTable, name: string): MetadataRecord[] {
  const through = Math.max(store.deletedThrough(name), (store.get(name)?.generation ?? 0) - 1);
  const keys = store.keysOf(name).filter((key) => parseKey(key).generation <= through);
  return keys.map((key) => newRecord(table, key, null));
}

/**
 * A password gets a ciphertext under the first key, and keeps those under every other known key.
 * Broker groups at different steps of a rotation therefore never undo each other's work.
 */
function reencrypted(store: UserStore, table: MetadataTable, name: string): MetadataRecord[] {
  const { cipher } = store;
  const user = store.get(name);
  if (cipher === null || user === null || user.login === null) return [];
  const { keyIds } = cipher;
  const old = user.password.ciphertexts;
  const ciphertexts = old.filter((ciphertext) => keyIds.includes(keyIdOf(ciphertext)));
  const hasFirst = ciphertexts.some((ciphertext) => keyIdOf(ciphertext) === keyIds[0]);
  if (hasFirst && ciphertexts.length === old.length) return [];
  if (!hasFirst) ciphertexts.push(cipher.encrypt(name, user.login.password));
  const value = METADATA.encode('password', { ...user.password, ciphertexts });
  return [revised(table.row(passwordKey(user))!.record, value, table.brokerGroup)];
}

/** The new version sorts directly after the old one, so it loses against any change by a person. */
function revised(record: MetadataRecord, value: Buffer | null, author = ''): MetadataRecord {
  const [origin, revision = 0] = record.version.brokerGroup.split('+');
  const next = String(Number(revision) + 1).padStart(REVISION_DIGITS, '0');
  const version = { ...record.version, brokerGroup: `${origin}+${next}+${author}` };
  return { ...record, version, value };
}
