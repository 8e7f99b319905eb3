import { setImmediate } from 'node:timers/promises';
import { MqError } from '@raftmq/base';
import { type adminProto, type RawMethod, type StreamWriter } from '@raftmq/rpc';
import {
  asFailure,
  DONE,
  decodeRequest,
  here,
  type AdminContext,
  type Reply,
} from './admin-method.js';
import { type AdminSource } from './admin-source.js';

/** The size of one synchronous read, which blocks the event loop for a few milliseconds. */
const READ_BYTES = 1024 * 1024;
/** The target size of a response; a single larger entry is still sent. */
const RESPONSE_BYTES = 4 * READ_BYTES;
/** The limit on concurrent copies. Each retains old log segments and a state snapshot. */
const STATE_COPIES_MAX = 2;
/** How long to wait for this replica to apply the requested index. */
const CATCH_UP_MS = 60_000;
const CATCH_UP_STEP_MS = 50;

/**
 * The methods for `raftmq backup`: a snapshot of this replica's state, then its log in chunks. The
 * server keeps nothing between chunks, so the caller can resume later or at another replica.
 */
export function copyMethods(context: AdminContext, source: AdminSource): readonly RawMethod[] {
  return [
    copyState(context, source),
    here(context, 'CopyLog', async (request) => {
      try {
        return { result: DONE, ...(await readLog(source, request)) };
      } catch (error) {
        return {
          result: asFailure(context.services, 'CopyLog', error),
          gone: undefined,
          entries: undefined,
        };
      }
    }),
  ];
}

function copyState({ services, methods }: AdminContext, source: AdminSource): RawMethod {
  const { path, request: requests, response } = methods.get('CopyState')!;
  let open = 0;
  return {
    kind: 'server-stream',
    path,
    handler: async (bytes, writer) => {
      const { throughIndex } = decodeRequest<adminProto.CopyStateRequest>(
        requests,
        'CopyState',
        bytes,
      );
      open++;
      try {
        if (open > STATE_COPIES_MAX)
          throw new MqError(
            'TOO_MANY_REQUESTS',
            `${STATE_COPIES_MAX} backups are already reading from this replica; wait, or use another replica`,
          );
        await caughtUp(source, services.clock, throughIndex);
        await writeState(source, writer, (block) => response.encode({ result: DONE, block }));
      } catch (error) {
        writer.write(response.encode({ result: asFailure(services, 'CopyState', error) }));
      } finally {
        open--;
      }
    },
  };
}

async function caughtUp(
  { raft }: AdminSource,
  clock: AdminContext['services']['clock'],
  throughIndex: number,
): Promise<void> {
  const endsAtMs = clock.monotonicMs() + CATCH_UP_MS;
  while (raft.appliedIndex < throughIndex) {
    if (clock.monotonicMs() > endsAtMs)
      throw new MqError(
        'HA_NOT_AVAILABLE',
        `this replica has applied entry ${raft.appliedIndex}, and the backup needs ${throughIndex}: it is too far behind, ` +
          'or disconnected; use another replica',
      );
    await new Promise<void>((resolve) => clock.setTimer(CATCH_UP_STEP_MS, resolve));
  }
}

async function writeState(
  { copies }: AdminSource,
  writer: StreamWriter<Buffer>,
  encode: (block: Buffer) => Buffer,
): Promise<void> {
  const reader = await copies.state.open();
  if (reader === null)
    throw new MqError('HA_NOT_AVAILABLE', 'this replica has no saved state yet: try again soon');
  try {
    for (let block = await reader.next(); block !== null; block = await reader.next()) {
      if (writer.closed) return;
      if (!writer.write(encode(block))) await writer.drained();
    }
  } finally {
    await reader.close();
  }
}

async function readLog(
  { copies, raft }: AdminSource,
  { afterIndex, afterTerm, throughIndex }: adminProto.CopyLogRequest,
): Promise<Reply<'CopyLog'>> {
  const { log } = copies;
  const last = Math.min(throughIndex, raft.appliedIndex, log.lastIndex);
  if (afterIndex >= last)
    throw new MqError('BAD_REQUEST', `this replica has applied nothing after entry ${afterIndex}`);
  if (afterIndex < log.base.index || log.termAt(afterIndex) !== afterTerm)
    return { gone: true, entries: undefined };
  const frames: Buffer[] = [];
  let sizeBytes = 0;
  for (let index = afterIndex; index < last && sizeBytes < RESPONSE_BYTES;) {
    // Retention may delete entries between two reads.
    if (index < log.base.index) break;
    for (const { frame } of log.read(index + 1, last, READ_BYTES)) {
      frames.push(frame);
      sizeBytes += frame.length;
      index++;
    }
    await setImmediate();
  }
  return { gone: undefined, entries: Buffer.concat(frames) };
}
