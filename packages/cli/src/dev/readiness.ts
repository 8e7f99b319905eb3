import { get } from 'node:http';
import { connect, constants } from 'node:http2';
import { text } from 'node:stream/consumers';
import { type ClusterPlan, type ConsolePlan, type NodePlan } from './plan.js';

/** What a NameServer knows of one broker group. */
interface GroupView {
  readonly group: string;
  /** -1 while no leader is known. */
  readonly leaderId: number;
  readonly nodeIds: readonly number[];
}

const PROBE_TIMEOUT_MS = 1_000;
const RESPONSE_BYTES_MAX = 1024 * 1024;

/**
 * Whether every broker group has a leader, and every broker is registered and ready. A failed probe
 * counts as not ready.
 */
export async function clusterServes(plan: ClusterPlan): Promise<boolean> {
  const views = await askNameServer(plan.namesrv.grpc);
  if (views === null || !plan.brokers.every((broker) => isRegistered(broker, views))) return false;
  const ready = await Promise.all(plan.brokers.concat(plan.witnesses ?? []).map(unreadyReason));
  return ready.every((reasons) => reasons === null);
}

/** Whether the console accepts requests. */
export async function consoleServes({ url }: ConsolePlan): Promise<boolean> {
  return (await failureAt(`${url}/healthz`)) === null;
}

/** Returns the number of log entries that the brokers report as not yet applied. */
export async function entriesToApply(plan: ClusterPlan): Promise<number> {
  const all = await Promise.all(plan.brokers.map(unreadyReason));
  return all.reduce(
    (sum, reasons) => sum + Number(/catching-up: (\d+)/.exec(reasons ?? '')?.[1] ?? 0),
    0,
  );
}

function isRegistered(broker: NodePlan, views: readonly GroupView[]): boolean {
  const view = views.find((candidate) => candidate.group === broker.group);
  return view !== undefined && view.leaderId >= 0 && view.nodeIds.includes(broker.id);
}

/** @returns the body of `/readyz`: null if the broker is ready, '' if it does not respond */
function unreadyReason(broker: NodePlan): Promise<string | null> {
  return failureAt(`http://${broker.metrics}/readyz`);
}

function failureAt(url: string): Promise<string | null> {
  return new Promise((resolve) => {
    const request = get(url, { agent: false, timeout: PROBE_TIMEOUT_MS }, (response) => {
      text(response).then(
        (body) => resolve(response.statusCode === 200 ? null : body),
        () => resolve(''),
      );
    });
    request.once('timeout', () => request.destroy(new Error('timeout')));
    request.once('error', () => resolve(''));
  });
}

/**
 * Calls GetCluster with the HTTP/2 client of Node.js, so that the long-running supervisor does not
 * keep a gRPC library in memory.
 */
function askNameServer(address: string): Promise<readonly GroupView[] | null> {
  return new Promise((resolve) => {
    const session = connect(`http://${address}`);
    const finish = (response: readonly GroupView[] | null): void => {
      clearTimeout(timer);
      session.destroy();
      resolve(response);
    };
    const timer = setTimeout(() => finish(null), PROBE_TIMEOUT_MS);
    session.once('error', () => finish(null));
    const stream = session.request({
      [constants.HTTP2_HEADER_METHOD]: 'POST',
      [constants.HTTP2_HEADER_PATH]: '/raftmq.namesrv.v1.NameServer/GetCluster',
      [constants.HTTP2_HEADER_CONTENT_TYPE]: 'application/grpc',
      [constants.HTTP2_HEADER_TE]: 'trailers',
    });
    const parts: Buffer[] = [];
    let size = 0;
    stream.on('data', (part: Buffer) => {
      size += part.length;
      if (size > RESPONSE_BYTES_MAX) finish(null);
      else parts.push(part);
    });
    stream.once('error', () => finish(null));
    stream.once('end', () => finish(decodeClusterFrame(Buffer.concat(parts))));
    // One empty message: not compressed, length 0.
    stream.end(Buffer.alloc(5));
  });
}

/**
 * Reads the groups out of a gRPC frame that holds a `raftmq.namesrv.v1.ClusterResponse`.
 * @returns null when it is not one
 */
export function decodeClusterFrame(frame: Buffer): readonly GroupView[] | null {
  if (frame.length < 5 || frame.length < 5 + frame.readUInt32BE(1)) return null;
  const groups: GroupView[] = [];
  try {
    for (const field of protoFields(frame.subarray(5, 5 + frame.readUInt32BE(1)))) {
      if (field.number === 1 && field.bytes !== null) groups.push(decodeGroup(field.bytes));
    }
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
  return groups;
}

function decodeGroup(bytes: Buffer): GroupView {
  let group = '';
  let leaderId = 0;
  const nodeIds: number[] = [];
  for (const field of protoFields(bytes)) {
    if (field.number === 2 && field.bytes !== null) group = field.bytes.toString('utf8');
    if (field.number === 4) leaderId = Number(BigInt.asIntN(64, field.value));
    if (field.number !== 5 || field.bytes === null) continue;
    const id = protoFields(field.bytes).find((inner) => inner.number === 1);
    nodeIds.push(Number(BigInt.asIntN(64, id?.value ?? 0n)));
  }
  return { group, leaderId, nodeIds };
}

interface ProtoField {
  readonly number: number;
  /** Of a varint field. */
  readonly value: bigint;
  /** Of a length-delimited field. */
  readonly bytes: Buffer | null;
}

/** @throws RangeError if `bytes` is truncated or has an unexpected wire type */
function protoFields(bytes: Buffer): readonly ProtoField[] {
  const fields: ProtoField[] = [];
  let at = 0;
  const varint = (): bigint => {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = bytes.readUInt8(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new RangeError('varint too long');
  };
  while (at < bytes.length) {
    const tag = Number(varint());
    const wireType = tag & 7;
    if (wireType !== 0 && wireType !== 2) throw new RangeError(`wire type ${wireType}`);
    const value = varint();
    if (wireType === 2 && at + Number(value) > bytes.length) throw new RangeError('cut off');
    const content = wireType === 2 ? bytes.subarray(at, at + Number(value)) : null;
    at += content?.length ?? 0;
    fields.push({ number: tag >>> 3, value, bytes: content });
  }
  return fields;
}
