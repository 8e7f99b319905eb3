import { FORMAT_VERSION_MIN, MqError, type Logger } from '@raftmq/base';
import {
  isDecodable,
  isNewer,
  METADATA,
  type MetadataRecord,
  VALUE_BYTES_MAX,
} from '@raftmq/broker-store/schema';
import { type peerProto } from '@raftmq/rpc';
import { type ClusterMetadata } from '../../leader/metadata/cluster-metadata.js';
import { METADATA_BUCKETS, type MetadataTable } from '../../state/tables/metadata-table.js';

export type SyncMetadataRequest = peerProto.SyncMetadataRequest;
export type SyncMetadataResponse = Omit<peerProto.SyncMetadataResponse, 'result'>;

/** Where a comparison of buckets continues. */
type Comparison = Pick<SyncMetadataRequest, 'checksums' | 'fromBucket'>;
type Differences = Pick<SyncMetadataResponse, 'buckets' | 'records'>;

/** What another broker group reports about itself. */
export interface OtherState {
  /** `new` has no metadata yet; `closed` cannot share it yet. */
  readonly state: 'joined' | 'new' | 'closed';
  /** Its format version; until it has joined, the version with which it would start a cluster. */
  readonly formatVersion: number;
}

export interface MetadataExchangeOptions {
  readonly cluster: string;
  readonly brokerGroup: string;
  readonly metadata: ClusterMetadata;
  readonly format: { readonly version: number };
  readonly initialFormatVersion: number;
  readonly logger: Logger;
}

/** A request or a response ends after the bucket that exceeds this count or size of values. */
const BATCH_RECORDS = 1_000;
const BATCH_BYTES = 1024 * 1024;
const KEY_LENGTH_MAX = 600;
const COUNTER_MAX = 2 ** 50;

/**
 * Reconciles the records of two broker groups. The caller sends its bucket checksums; the other
 * responds with the records of differing buckets and then receives those that it lacks. If nothing
 * differs, this takes one small call.
 */
export class MetadataExchange {
  readonly #options: MetadataExchangeOptions;

  constructor(options: MetadataExchangeOptions) {
    this.#options = options;
  }

  /** Calls the other broker group until all records that both can decode are equal. */
  async run(
    ask: (request: SyncMetadataRequest) => Promise<SyncMetadataResponse>,
  ): Promise<OtherState> {
    const { cluster, brokerGroup, metadata } = this.#options;
    const { table } = metadata;
    let records: peerProto.MetadataRecord[] = [];
    for (let fromBucket = 0; ;) {
      const checksums = encodeChecksums(table.checksums);
      const { forgotten } = table;
      const response = await ask({
        cluster,
        brokerGroup,
        checksums,
        fromBucket,
        records,
        forgotten,
        awaitFollowers: false,
      });
      const { formatVersion } = response;
      if (!response.open) return { state: 'closed', formatVersion };
      const state = response.joined ? 'joined' : 'new';
      // The records of an unsupported version are neither taken nor replaced.
      if (formatVersion < FORMAT_VERSION_MIN) return { state, formatVersion };
      const remoteRecords = response.records.map(fromWire);
      const versions = new Map(remoteRecords.map(({ key, version }) => [key, version]));
      records = [];
      let last: number | undefined;
      for (last of response.buckets) {
        for (const record of table.inBucket(last))
          if (isNewer(record.version, versions.get(record.key) ?? null))
            records.push(...withPlacement(table, record));
        if (batchEnd(records, 0) < records.length) break;
      }
      await this.#take(response.records, response.forgotten);
      if (last === undefined) return { state, formatVersion };
      fromBucket = Math.max(last, fromBucket) + 1;
    }
  }

  /** The request that delivers these records at once, without a comparison of buckets. */
  pushOf(records: readonly MetadataRecord[]): SyncMetadataRequest {
    const { cluster, brokerGroup } = this.#options;
    return {
      cluster,
      brokerGroup,
      checksums: Buffer.alloc(0),
      fromBucket: METADATA_BUCKETS,
      records: records.map(toWire),
      forgotten: 0,
      awaitFollowers: true,
    };
  }

  /**
   * Handles another broker group's request.
   * @throws MqError BAD_REQUEST if it belongs to another cluster or has this broker group's name
   */
  async respond(request: SyncMetadataRequest): Promise<SyncMetadataResponse> {
    const { cluster, brokerGroup, metadata, format, initialFormatVersion } = this.#options;
    if (request.cluster !== cluster || request.brokerGroup === brokerGroup) {
      throw new MqError(
        'BAD_REQUEST',
        `this is broker group ${brokerGroup} of cluster ${cluster}; it shares no topics with ${request.brokerGroup} of ${request.cluster}`,
      );
    }
    const { table } = metadata;
    const { isOpen: open, joined } = table;
    const formatVersion = joined ? format.version : initialFormatVersion;
    const own = { open, joined, formatVersion, unconfirmedIds: [] };
    if (!open) return { ...own, buckets: [], records: [], forgotten: 0 };
    await this.#take(request.records, request.forgotten);
    return { ...own, ...this.differences(request), forgotten: table.forgotten };
  }

  /** Reads the records of the buckets in which another broker differs, and merges nothing. */
  async *readDifferences(
    ask: (comparison: Comparison) => Promise<Differences>,
  ): AsyncIterable<readonly MetadataRecord[]> {
    const { table } = this.#options.metadata;
    for (let fromBucket = 0; fromBucket < METADATA_BUCKETS;) {
      const { buckets, records } = await ask({
        checksums: encodeChecksums(table.checksums),
        fromBucket,
      });
      yield records.map(fromWire).filter(isReadable);
      fromBucket = Math.max(buckets.at(-1) ?? METADATA_BUCKETS, fromBucket) + 1;
    }
  }

  /** The next batch of the buckets that differ from another broker's. */
  differences(request: Comparison): Differences {
    const { table } = this.#options.metadata;
    const checksums = encodeChecksums(table.checksums);
    const buckets: number[] = [];
    const records: peerProto.MetadataRecord[] = [];
    for (let at = request.fromBucket; at < METADATA_BUCKETS; at++) {
      if (checksums.compare(request.checksums, at * 8, at * 8 + 8, at * 8, at * 8 + 8) === 0)
        continue;
      buckets.push(at);
      for (const record of table.inBucket(at)) records.push(...withPlacement(table, record));
      if (batchEnd(records, 0) < records.length) break;
    }
    return { buckets, records };
  }

  /** Merges each batch in its own entry. */
  async #take(records: readonly peerProto.MetadataRecord[], forgotten: number): Promise<void> {
    let at = 0;
    do {
      const end = batchEnd(records, at);
      await this.#merge(records.slice(at, end).map(fromWire), end < records.length ? 0 : forgotten);
      at = end;
    } while (at < records.length);
  }

  async #merge(records: readonly MetadataRecord[], forgotten: number): Promise<void> {
    const { metadata, logger } = this.#options;
    const { table } = metadata;
    const newer = records
      .filter(({ key, version }) => isNewer(version, table.row(key)?.record.version ?? null))
      .flatMap((record) => withoutForgottenDeletion(table, record) ?? []);
    const taken = newer.filter(isReadable);
    if (taken.length < newer.length) {
      logger.warn(
        { count: newer.length - taken.length },
        'skipped unreadable metadata records from a broker group with a newer RaftMQ version',
      );
    }
    if (taken.length > 0 || forgotten > table.forgotten) await metadata.merge(taken, forgotten);
  }
}

/**
 * A topic or group that is created on demand after its tombstone was discarded has the lowest
 * version. A broker group that was offline may still know of the deletion, which must not hit it.
 * @returns null if the record is only that deletion
 */
function withoutForgottenDeletion(
  table: MetadataTable,
  record: MetadataRecord,
): MetadataRecord | null {
  const deletion = record.value === null ? record.version : record.deletion;
  const isOnDemand = table.row(record.key)?.record.version.counter === 0;
  if (!isOnDemand || deletion === null || deletion.counter > table.forgotten) return record;
  return record.value === null ? null : { ...record, deletion: null };
}

/** The end of the batch that starts at `from`. A topic stays with its placement record. */
function batchEnd(records: readonly peerProto.MetadataRecord[], from: number): number {
  let end = from;
  for (
    let sizeBytes = 0;
    end < records.length && end - from < BATCH_RECORDS && sizeBytes < BATCH_BYTES;
  )
    sizeBytes += records[end++]!.value.length;
  const last = records[end - 1]?.key ?? '';
  return records[end]?.key === placementKeyOf(last) ? end + 1 : end;
}

/** @returns null unless the key is that of a topic */
function placementKeyOf(key: string): string | null {
  const path = METADATA.pathOf('topic', key);
  return path && METADATA.key('placement', ...path);
}

/** Only records that every replica can decode may enter the log. */
function isReadable({ key, version, value }: MetadataRecord): boolean {
  if (key.length > KEY_LENGTH_MAX || !/^[a-z-]+\/./.test(key)) return false;
  if (version.counter > COUNTER_MAX || version.brokerGroup === '') return false;
  return value === null || (value.length <= VALUE_BYTES_MAX && isDecodable(key, value));
}

function encodeChecksums(checksums: Readonly<Uint32Array>): Buffer {
  const bytes = Buffer.allocUnsafe(checksums.length * 4);
  for (let at = 0; at < checksums.length; at++) bytes.writeUInt32BE(checksums[at]!, at * 4);
  return bytes;
}

/**
 * A topic record travels with its placement record. Otherwise a newly added broker group would own
 * message groups before the reassignment.
 */
function withPlacement(
  table: MetadataTable,
  record: MetadataRecord,
): readonly peerProto.MetadataRecord[] {
  const placement = table.row(placementKeyOf(record.key) ?? '');
  return (placement === undefined ? [record] : [record, placement.record]).map(toWire);
}

function toWire({ key, version, deletion, value }: MetadataRecord): peerProto.MetadataRecord {
  return { key, version, deletion, deleted: value === null, value: value ?? Buffer.alloc(0) };
}

function fromWire({
  key,
  version,
  deletion,
  deleted,
  value,
}: peerProto.MetadataRecord): MetadataRecord {
  return {
    key,
    version: version ?? { counter: 0, brokerGroup: '' },
    deletion,
    value: deleted ? null : value,
  };
}
