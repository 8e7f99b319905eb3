import { isDeepStrictEqual } from 'node:util';
import {
  DISK_RETENTIONS,
  type MetadataEntry,
  metadataEntry,
  type RetentionLimits,
} from '@raftmq/broker-store/schema';
import { type peerProto } from '@raftmq/rpc';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

type Report = peerProto.ReportRetentionRequest;

interface GroupLimitsOptions {
  readonly tables: { readonly metadata: Pick<MetadataTable, 'get' | 'brokerGroup'> };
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
    const { live } = this.#options;
    const others = this.#otherIds.flatMap((id) => this.#recorded(id) ?? []);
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
  recordOf({ nodeId, ...report }: Report): MetadataEntry | null {
    const { tables, members } = this.#options;
    if (!members.peers.some((peer) => peer.nodeId === nodeId)) return null;
    // An unknown value counts as the one that deletes the least.
    const diskRetention = DISK_RETENTIONS.find((one) => one === report.diskRetention) ?? 'off';
    const { retentionMs, retentionBytes } = report;
    const limits = { retentionMs, retentionBytes, diskRetention };
    if (isDeepStrictEqual(limits, this.#recorded(nodeId))) return null;
    return metadataEntry(
      'replica-retention',
      [tables.metadata.brokerGroup, String(nodeId)],
      limits,
    );
  }

  get #otherIds(): number[] {
    const { members, live } = this.#options;
    return members.peers.map(({ nodeId }) => nodeId).filter((id) => id !== live.started.nodeId);
  }

  #recorded(nodeId: number): RetentionLimits | null {
    const { metadata } = this.#options.tables;
    return metadata.get('replica-retention', metadata.brokerGroup, String(nodeId));
  }
}
