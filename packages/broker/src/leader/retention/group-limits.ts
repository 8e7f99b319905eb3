import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { type peerProto } from '@raftmq/rpc';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

/** The values of `diskRetention`, beginning with the one that deletes the least. Records store the index. */
const DISK_RETENTIONS = ['off', 'consumed', 'all'] as const;

/** The retention settings of a replica, or those that apply to its broker group. */
export interface RetentionLimits {
  readonly retentionMs: number;
  /** 0 = no limit. */
  readonly retentionBytes: number;
  readonly diskRetention: (typeof DISK_RETENTIONS)[number];
}

type Report = peerProto.ReportRetentionRequest;

interface GroupLimitsOptions {
  readonly tables: { readonly metadata: Pick<MetadataTable, 'value' | 'brokerGroup'> };
  /** See `LiveSettings`. */
  readonly live: {
    readonly current: RetentionLimits;
    readonly started: RetentionLimits & { readonly nodeId: number };
    isClusterWide(name: keyof RetentionLimits): boolean;
  };
  readonly members: { readonly peers: readonly { readonly nodeId: number }[] };
}

/**
 * The limits of the broker group: the highest of all replicas, so that a failover takes no backlog
 * away (ADR 0068). The settings with which each replica was started are a metadata record, so a
 * replica that is down counts until it is removed.
 */
export class GroupLimits {
  readonly #options: GroupLimitsOptions;

  constructor(options: GroupLimitsOptions) {
    this.#options = options;
  }

  get current(): RetentionLimits {
    const { tables, live } = this.#options;
    const others = this.#otherIds.flatMap((id) => decode(tables.metadata.value(this.#keyOf(id))));
    const values = <Name extends keyof RetentionLimits>(name: Name): RetentionLimits[Name][] =>
      [live.current, ...(live.isClusterWide(name) ? [] : others)].map((one) => one[name]);
    const sizesBytes = values('retentionBytes');
    return {
      retentionMs: Math.max(...values('retentionMs')),
      retentionBytes: sizesBytes.includes(0) ? 0 : Math.max(...sizesBytes),
      diskRetention: DISK_RETENTIONS.find((one) => values('diskRetention').includes(one))!,
    };
  }

  /** This replica's settings, until its state has them; null without other replicas to tell. */
  get unrecorded(): Report | null {
    const { nodeId, retentionMs, retentionBytes, diskRetention } = this.#options.live.started;
    const report = { nodeId, retentionMs, retentionBytes, diskRetention };
    return this.#otherIds.length > 0 && this.recordOf(report) !== null ? report : null;
  }

  /** The record that the leader writes for a report; null if it is written, or not from a member. */
  recordOf(report: Report): [key: string, value: Buffer] | null {
    const { tables, members } = this.#options;
    if (!members.peers.some(({ nodeId }) => nodeId === report.nodeId)) return null;
    const key = this.#keyOf(report.nodeId);
    const value = encode(report);
    return tables.metadata.value(key)?.equals(value) === true ? null : [key, value];
  }

  get #otherIds(): number[] {
    const { members, live } = this.#options;
    return members.peers.map(({ nodeId }) => nodeId).filter((id) => id !== live.started.nodeId);
  }

  #keyOf(nodeId: number): string {
    return `replica-retention/${this.#options.tables.metadata.brokerGroup}/${nodeId}`;
  }
}

/** An unknown `diskRetention` counts as the one that deletes the least. */
function encode({ retentionMs, retentionBytes, diskRetention }: Report): Buffer {
  const writer = new BinaryWriter();
  writer.varint(retentionMs);
  writer.varint(retentionBytes);
  writer.byte(
    Math.max(
      0,
      DISK_RETENTIONS.findIndex((one) => one === diskRetention),
    ),
  );
  return writer.finish();
}

function decode(value: Buffer | null): RetentionLimits[] {
  if (value === null) return [];
  const reader = new BinaryReader(value, 0, value.length, 'retention of a replica');
  const retentionMs = reader.varint();
  const retentionBytes = reader.varint();
  return [{ retentionMs, retentionBytes, diskRetention: DISK_RETENTIONS[reader.byte()] ?? 'off' }];
}
