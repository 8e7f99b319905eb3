/*
 * The messages of `raftmq.peer.v1.Peer/ForwardCalls`, in which a follower forwards several unary
 * calls to its leader at once. Source: proto/raftmq/peer/v1/peer.proto.
 */

import { MqError } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { WireReader, WireWriter } from './wire.js';

/** The most calls in one bundle. */
export const BUNDLE_CALLS_MAX = 512;
const HEADERS_MAX = 16;

/** One call of a bundle. */
export interface BundledCall {
  /** Consecutive calls of one client share this object, which is then encoded once. */
  readonly headers: ReadonlyMap<string, string>;
  /** The time that the call has spent on the forwarding replica. */
  readonly ageMs: number;
  readonly request: Buffer;
}

/** Calls of one method. */
export interface CallBundle {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly calls: readonly BundledCall[];
}

/** How one call of a bundle ended. */
export interface BundledResult {
  /** The position of the call in its bundle. */
  readonly index: number;
  /** A gRPC status code; 0 is OK. */
  readonly status: number;
  /** The response if the status is OK, otherwise the error text in UTF-8. */
  readonly content: Buffer;
}

/** Encodes a ForwardCallsRequest. Every call must have at least one header. */
export function encodeCallBundle({ path, calls }: CallBundle): Buffer {
  const writer = new WireWriter(calls.reduce((sum, call) => sum + call.request.length + 16, 512));
  for (let i = calls.length - 1; i >= 0; i--) {
    const { headers, ageMs, request } = calls[i]!;
    const mark = writer.size;
    writer.bytes(tags.BundledCall.request, request);
    writer.int(tags.BundledCall.ageMs, ageMs);
    if (headers !== calls[i - 1]?.headers) {
      for (const [name, value] of headers) {
        const headerMark = writer.size;
        writer.text(tags.MapEntry.value, value);
        writer.text(tags.MapEntry.key, name);
        writer.message(tags.BundledCall.headers, headerMark);
      }
    }
    writer.message(tags.ForwardCallsRequest.calls, mark);
  }
  writer.text(tags.ForwardCallsRequest.path, path);
  return writer.finish();
}

/**
 * Decodes a ForwardCallsRequest. The requests are views of `bytes`.
 * @throws MqError BAD_REQUEST if it is malformed, or has too many calls or headers
 */
export function decodeCallBundle(bytes: Buffer): CallBundle {
  const reader = new WireReader(bytes);
  const calls: BundledCall[] = [];
  let path = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ForwardCallsRequest.path) path = reader.cachedText();
    else if (tag !== tags.ForwardCallsRequest.calls) reader.skip(tag);
    else if (calls.push(readCall(reader, calls.at(-1)?.headers)) > BUNDLE_CALLS_MAX)
      throw new MqError('BAD_REQUEST', `a bundle has more than ${BUNDLE_CALLS_MAX} calls`);
  }
  return { path, calls };
}

const EMPTY = Buffer.alloc(0);

function readCall(reader: WireReader, previous?: BundledCall['headers']): BundledCall {
  let own: Map<string, string> | undefined;
  let ageMs = 0;
  let request: Buffer = EMPTY;
  const outer = reader.enter();
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.BundledCall.headers) readHeader(reader, (own ??= new Map<string, string>()));
    else if (tag === tags.BundledCall.ageMs) ageMs = reader.int32();
    else if (tag === tags.BundledCall.request) request = reader.bytes();
    else reader.skip(tag);
  }
  reader.leave(outer);
  const headers = own ?? previous;
  if (headers === undefined)
    throw new MqError('BAD_REQUEST', 'the first call of a bundle has no headers');
  return { headers, ageMs, request };
}

function readHeader(reader: WireReader, headers: Map<string, string>): void {
  let name = '';
  let value = '';
  const outer = reader.enter();
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.MapEntry.key) name = reader.cachedText();
    else if (tag === tags.MapEntry.value) value = reader.cachedText();
    else reader.skip(tag);
  }
  reader.leave(outer);
  if (headers.set(name, value).size > HEADERS_MAX)
    throw new MqError('BAD_REQUEST', `a call of a bundle has more than ${HEADERS_MAX} headers`);
}

/** Encodes a ForwardCallsResponse. */
export function encodeBundledResults(results: readonly BundledResult[]): Buffer {
  const writer = new WireWriter(results.reduce((sum, { content }) => sum + content.length + 16, 0));
  for (let i = results.length - 1; i >= 0; i--) {
    const { index, status, content } = results[i]!;
    const mark = writer.size;
    writer.bytes(tags.BundledResult.content, content);
    writer.int(tags.BundledResult.status, status);
    writer.int(tags.BundledResult.index, index);
    writer.message(tags.ForwardCallsResponse.results, mark);
  }
  return writer.finish();
}

/**
 * Decodes a ForwardCallsResponse. The contents are views of `bytes`.
 * @throws MqError BAD_REQUEST if it is malformed
 */
export function decodeBundledResults(bytes: Buffer): BundledResult[] {
  const reader = new WireReader(bytes);
  const results: BundledResult[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.ForwardCallsResponse.results) results.push(readResult(reader));
    else reader.skip(tag);
  }
  return results;
}

function readResult(reader: WireReader): BundledResult {
  const result = { index: 0, status: 0, content: EMPTY as Buffer };
  const outer = reader.enter();
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.BundledResult.index) result.index = reader.int32();
    else if (tag === tags.BundledResult.status) result.status = reader.int32();
    else if (tag === tags.BundledResult.content) result.content = reader.bytes();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return result;
}
