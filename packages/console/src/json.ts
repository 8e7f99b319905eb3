import { isMqError, type MqError } from '@raftmq/base';

/** The type that a value has after {@link toJson}. */
export type Json<T> = T extends Uint8Array | bigint | Date
  ? string
  : T extends MqError
    ? { readonly code: MqError['code']; readonly message: string }
    : T extends ReadonlyMap<string, infer V>
      ? Readonly<Record<string, Json<V>>>
      : T extends number // a WallMs also extends object
        ? number
        : T extends object
          ? { readonly [K in keyof T]: Json<T[K]> }
          : T;

/**
 * Serializes a response. Bytes become Base64, a bigint becomes a decimal string so that no JSON
 * parser rounds it, a Date becomes ISO 8601, and NaN becomes null.
 */
export function toJson(value: unknown): string {
  return JSON.stringify(plain(value));
}

/** A replacer would be too late: `Buffer.toJSON` has then built an array of all bytes. */
function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(plain);
  if (ArrayBuffer.isView(value))
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64');
  if (value instanceof Date) return value;
  if (isMqError(value) && 'stack' in value) return { code: value.code, message: value.message };
  const copy: Record<string, unknown> =
    value instanceof Map ? Object.fromEntries(value as Map<string, unknown>) : { ...value };
  for (const key in copy) copy[key] = plain(copy[key]);
  return copy;
}
