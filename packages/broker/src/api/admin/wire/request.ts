import {
  atOnce,
  errorText,
  MqError,
  schedulerOf,
  Slicer,
  type Clock,
  type Steps,
} from '@raftmq/base';
import { decodeInSteps, type ProtoMethod } from '@raftmq/rpc';

/** A request up to this size has too few values to reach a limit. */
const SMALL_BYTES = 8 * 1024;
const SIZE_BYTES_MAX = 16 * 1024 * 1024;
/** About 15 ms of decoding. The largest AppendRecords has 25,000 values. */
const VALUES_MAX = 32_768;

/** Authorization, the handler and the audit log share one decoding of a large request. */
const decoded = new WeakMap<Buffer, object>();

export function isLargeRequest(bytes: Buffer): boolean {
  return bytes.length > SMALL_BYTES;
}

/** @throws MqError BAD_REQUEST if the request is malformed or exceeds a limit */
export function decodeRequest(method: ProtoMethod, bytes: Buffer): object {
  return atOnce(decoding(method, bytes, VALUES_MAX));
}

/**
 * Like {@link decodeRequest}, but yields to the event loop.
 * @param valuesMax the limit on fields and list elements at all levels; Infinity also allows any size
 */
export async function decodeLargeRequest(
  method: ProtoMethod,
  bytes: Buffer,
  clock: Clock,
  valuesMax = VALUES_MAX,
): Promise<object> {
  // This turn has already assembled and authorized the request.
  await schedulerOf(clock).wait('background');
  return new Slicer(clock).run(decoding(method, bytes, valuesMax));
}

function* decoding(method: ProtoMethod, bytes: Buffer, valuesMax: number): Steps<object> {
  try {
    if (!isLargeRequest(bytes)) return method.request.decode(bytes);
    if (bytes.length > SIZE_BYTES_MAX && valuesMax !== Infinity)
      throw new Error(`it has ${bytes.length} bytes; send at most ${SIZE_BYTES_MAX}`);
    if (!decoded.has(bytes)) decoded.set(bytes, yield* decodeInSteps(method, bytes, valuesMax));
    return decoded.get(bytes)!;
  } catch (error) {
    throw new MqError(
      'BAD_REQUEST',
      `the request is not a valid ${method.name}Request: ${errorText(error)}`,
      { cause: error },
    );
  }
}
