/*
 * The kinds of rows in the state of one broker group. `docs/internals/formats/commands.md`
 * specifies their bytes. A kind without a codec has one reader and one writer: its table in the
 * broker, which encodes it in place.
 *
 * Invariant: the command that deletes a topic or a consumer group removes the rows that it owns.
 */

import { type GroupMs, MqError } from '@raftmq/base';
import { kind, Schema, type Copies, type Kind } from './kinds.js';
import {
  archiveFileCodec,
  clockRowCodec,
  divergencesCodec,
  groupRowCodec,
  metadataRowCodec,
  queueRowCodec,
  sharedValuesCodec,
  topicRowCodec,
} from './row-codecs.js';

/** Each broker group has its own. */
const OWN: Copies = { mirror: 'own', backup: 'carries', export: 'own', decommission: 'own' };
/** Messages, and the progress of their consumers. */
const DATA: Copies = {
  mirror: 'carries',
  backup: 'carries',
  export: 'omits',
  decommission: 'waits',
};
/** Such data that a mirror cannot copy. */
const UNMIRRORED: Copies = { ...DATA, mirror: 'names' };
/** A record of the past. */
const HISTORY: Copies = { ...DATA, mirror: 'omits', decommission: 'omits' };
/** Copies take it from the metadata record. */
const FOLLOWS_RECORD: Copies = {
  ...OWN,
  mirror: 'own: see its record',
  export: 'own: see its record',
};

const single = (description: string): Kind<readonly []> => ({
  description,
  path: [],
  owners: [],
  copies: OWN,
  share: 'cluster',
});

const KINDS = {
  topic: kind({
    description: 'A topic that has queues here',
    path: ['topic'],
    owners: ['topic'],
    codec: topicRowCodec,
    copies: FOLLOWS_RECORD,
    share: 'topics',
  }),
  group: kind({
    description: 'A consumer group',
    path: ['group'],
    owners: ['group'],
    codec: groupRowCodec,
    copies: FOLLOWS_RECORD,
    share: 'consumer_groups',
  }),
  metadata: kind({
    description: 'A metadata record, or its tombstone',
    path: ['key'],
    owners: [],
    codec: metadataRowCodec,
    copies: FOLLOWS_RECORD,
    share: 'bounded: see the kind of its record; the oldest tombstones are discarded',
  }),
  queue: kind({
    description: 'The messages of a queue',
    path: ['topic', 'queueId'],
    owners: ['topic'],
    codec: queueRowCodec,
    copies: { ...DATA, mirror: 'carries: and names a gap' },
    share: 'topics',
  }),
  delivery: kind({
    description: 'The offset and the leases of a consumer group in a queue',
    path: ['group', 'topic', 'queueId'],
    owners: ['group', 'topic'],
    copies: { ...DATA, mirror: 'carries: the offset' },
    share: 'none: the quotas on topics and consumer groups',
  }),
  counted: kind({
    description: 'How far the deleted messages of a topic are counted',
    path: ['topic'],
    owners: ['topic'],
    copies: OWN,
    share: 'topics',
  }),
  unread: kind({
    description: 'The number of messages that were deleted before a consumer group read them',
    path: ['group'],
    owners: ['group'],
    copies: OWN,
    share: 'consumer_groups',
  }),
  retained: kind({
    description: 'The offsets of a deleted consumer group',
    path: ['group'],
    owners: [],
    copies: HISTORY,
    share: 'retained_offsets',
  }),
  lane: kind({
    description: 'A lane, or the remnant of a closed one',
    path: ['group'],
    owners: ['group'],
    copies: { ...UNMIRRORED, decommission: 'waits: for the backlog of an open lane' },
    share: 'lane_bytes',
  }),
  lock: kind({
    description: 'The lock of an orderly remoting consumer on a queue. It expires.',
    path: ['group', 'queue'],
    owners: ['group'],
    copies: OWN,
    share: 'queue_locks',
  }),
  'lite-parent': kind({
    description: 'The next ID for a lite topic',
    path: ['topic'],
    owners: ['topic'],
    copies: UNMIRRORED,
    share: 'topics',
  }),
  'lite-topic': kind({
    description: 'A lite topic',
    path: ['topic', 'id', 'queueId'],
    owners: ['topic'],
    copies: UNMIRRORED,
    share: 'lite_topics',
  }),
  'lite-client': kind({
    description: 'The lite topics that a client subscribes to',
    path: ['topic', 'group', 'clientId'],
    owners: ['topic', 'group'],
    copies: UNMIRRORED,
    share: 'lite_subscriptions',
  }),
  half: kind({
    description: 'An open transaction. It is deleted with the topic of its message.',
    path: ['number'],
    owners: [],
    copies: UNMIRRORED,
    share: 'open_transactions',
  }),
  cursor: kind({
    description: 'The progress of a copy into a topic',
    path: ['topic', 'id'],
    owners: ['topic'],
    copies: { ...OWN, decommission: 'omits' },
    share: 'bounded: each topic has its own limit',
  }),

  'archive-file': kind({
    description: 'A file in the catalog of the archive',
    path: ['name'],
    owners: [],
    codec: archiveFileCodec,
    copies: OWN,
    share: 'none: the send rate and the retention',
  }),
  'archive-obsolete': kind({
    description: 'An object in S3 that can be deleted',
    path: ['location'],
    owners: [],
    copies: OWN,
    share: 'none: the send rate and the retention',
  }),
  'archive/start': single('Where the catalog starts'),
  'archive/bucket': single('The folder in S3, and the current upload'),

  'shared/values': {
    ...single('The format version, the last lease ID and the secret'),
    codec: sharedValuesCodec,
  },
  'shared/clock': { ...single('The clock corrections'), codec: clockRowCodec },
  'shared/divergences': { ...single('Where the log lost entries'), codec: divergencesCodec },
  'shared/terms': single('Where each term begins'),
  'shared/metadata': single('The clock of the metadata records'),
  'shared/timers': single('The counters of delayed messages'),
  'shared/transactions': single('The counters of transactions'),
  'shared/cold-rows': single('The checksums of the cold rows'),
};

/** The rows that a broker keeps in memory. */
export const ROWS = new Schema(KINDS);
export type RowKind = keyof typeof KINDS;

/** The rows that are on disk only. */
export const COLD_ROWS = new Schema({
  timer: kind({
    description: 'A delayed message or a retry. That of a deleted topic is dropped when it is due.',
    path: ['dueMs', 'id'],
    owners: [],
    copies: { ...DATA, mirror: 'names: delayed messages, and carries retries' },
    share: 'delayed_messages',
  }),
  half: kind({
    description: 'The message of an open transaction',
    path: ['number'],
    owners: [],
    copies: UNMIRRORED,
    share: 'open_transactions',
  }),
  txn: kind({
    description: 'The decision of a past transaction. It expires.',
    path: ['messageDigest', 'topicDigest'],
    owners: [],
    copies: HISTORY,
    share: 'bounded: the oldest decisions expire',
  }),
  'txn-age': kind({
    description: 'The order in which decisions expire',
    path: ['number'],
    owners: [],
    copies: HISTORY,
    share: 'bounded: the oldest decisions expire',
  }),
});

/** The key of a delayed message's cold row. Keys sort by due time, then by log order. */
export function timerKey(dueMs: GroupMs, id: number): string {
  return COLD_ROWS.key('timer', hex16(dueMs), hex16(id));
}

/** The first key that a timer of this due time, or a later one, may have. */
export function timerKeyFrom(dueMs: GroupMs): string {
  return TIMER_PREFIX + hex16(dueMs);
}

/** Reads {@link timerKey}. The numbers of a malformed key may be NaN. */
export function timerOfKey(key: string): { dueMs: GroupMs; id: number } {
  const at = TIMER_PREFIX.length;
  return { dueMs: parseInt(key.slice(at, at + 16), 16), id: parseInt(key.slice(at + 17), 16) };
}

const TIMER_PREFIX = COLD_ROWS.prefix('timer');

function hex16(value: number): string {
  return value.toString(16).padStart(16, '0');
}

/** @throws MqError LOG_CORRUPTED unless the part of a key is the ID of a queue */
export function queueIdOf(part: string): number {
  if (/^\d{1,9}$/.test(part)) return Number(part);
  throw new MqError(
    'LOG_CORRUPTED',
    `a row has the invalid queue ID ${JSON.stringify(part.slice(0, 20))}`,
  );
}
