import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { QUOTA_LIMITS, type QuotaKind, type QuotaLimit } from '@raftmq/protocol';

/** The limits that a quota sets. Infinity overrides a limit of the default quota. */
export type Limits = Readonly<Partial<Record<QuotaLimit, number>>>;

const FORMAT_VERSION = 1;

export function quotaKey(kind: QuotaKind, name: string): string {
  return `quota/${kind}/${name}`;
}

export function encodeLimits(limits: Limits): Buffer {
  const writer = new BinaryWriter();
  writer.byte(FORMAT_VERSION);
  QUOTA_LIMITS.forEach((limit, number) => {
    const max = limits[limit];
    if (max === undefined) return;
    writer.byte(number);
    writer.varint(max === Infinity ? 0 : max + 1);
  });
  return writer.finish();
}

/**
 * Skips the limits that a newer version has added.
 * @throws MqError if the value is malformed or has another format version
 */
export function decodeLimits(value: Buffer): Limits {
  const reader = new BinaryReader(value, 0, value.length, 'a quota record');
  if (reader.byte() !== FORMAT_VERSION) reader.fail('has an unknown format version');
  const limits: Partial<Record<QuotaLimit, number>> = {};
  while (reader.remainingBytes > 0) {
    const limit = QUOTA_LIMITS[reader.byte()];
    const stored = reader.varint();
    if (limit !== undefined) limits[limit] = stored === 0 ? Infinity : stored - 1;
  }
  return limits;
}
