/*
 * The format version of a broker group, and the features that need a version above the first.
 *
 * Invariant: while a broker group is at version N, its log and its rows contain only what the
 * oldest build with version N can read, and every build computes the same rows from that log. Only
 * the command set-format raises the version (ADR 0049).
 */

import { MqError } from '@raftmq/base';

/** A capability that stores or replicates something that older builds cannot read. */
export interface FormatFeature {
  /** The first format version that has the feature. */
  readonly version: number;
  /** Completes the error message "cannot ...". */
  readonly action: string;
}

export const formatFeature = {
  COPY_CURSORS: { version: 2, action: 'store copied messages' },
  LITE_WILDCARD: { version: 2, action: 'subscribe a group to all lite topics' },
  PAIRS: { version: 2, action: 'attach a slave' },
  READ_QUEUES: { version: 2, action: 'set readQueueNums above writeQueueNums' },
  RETAINED_OFFSETS: { version: 2, action: 'delete a group without its offsets (cleanOffset)' },
  QUEUE_JOURNAL: { version: 3, action: 'keep ConsumeQueue entries in a journal' },
  RECORD_CHECKSUMS: { version: 3, action: 'store checksums in message records' },
  MESSAGE_RUNS: { version: 3, action: 'store runs of messages' },
  FORWARDED_BUNDLES: { version: 3, action: 'forward several calls at once' },
} as const satisfies Record<string, FormatFeature>;

/** The holder of the version: `tables.shared`. */
interface Versioned {
  readonly formatVersion: number;
}

export function hasFormat({ formatVersion }: Versioned, feature: FormatFeature): boolean {
  return formatVersion >= feature.version;
}

/** The error for a feature that the broker group may not use yet; otherwise null. */
export function formatRefusal(shared: Versioned, feature: FormatFeature): MqError | null {
  if (hasFormat(shared, feature)) return null;
  return new MqError(
    'PRECONDITION_FAILED',
    `cannot ${feature.action} before the upgrade is finalized: that needs format version ${feature.version}, and this broker group is at ` +
      `${shared.formatVersion}; upgrade all brokers, then run "raftmq cluster upgrade finalize"`,
  );
}

/** @throws MqError PRECONDITION_FAILED, with the command to run */
export function requireFormat(shared: Versioned, feature: FormatFeature): void {
  const refusal = formatRefusal(shared, feature);
  if (refusal !== null) throw refusal;
}
