/*
 * Decodes the messages of Register streams. A registration that is large, or changes a large route
 * table, waits for a slice, and its stream is paused meanwhile. So each stream keeps its order, and
 * a registration takes effect at once or not at all.
 */

import { eachInSteps, errorText, type Slicer, type Steps } from '@raftmq/base';
import { NAMESRV_SERVICE, type BrokerRegistration, type RouteTopic } from '@raftmq/protocol';
import {
  decodeInParts,
  loadService,
  RpcError,
  type MethodMemory,
  type RpcStream,
} from '@raftmq/rpc';
import { type IndexedRegistration, type RouteTable } from './route-table.js';

const SMALL_BYTES_MAX = 16 * 1024;
const SMALL_TOPICS_MAX = 1_000;

export interface ReaderParts {
  readonly table: Pick<RouteTable, 'topicCount'>;
  /** All streams share it, because all brokers register at once after a restart. */
  readonly slicer: Slicer;
  /** Also holds the registrations that wait. */
  readonly memory: MethodMemory;
}

/**
 * Passes a message to `take`, unless its stream closes first.
 * @throws RpcError INVALID_ARGUMENT, RESOURCE_EXHAUSTED
 */
export function readRegistration(
  { table, slicer, memory }: ReaderParts,
  stream: Pick<RpcStream<Buffer, Buffer>, 'closed' | 'pause' | 'resume' | 'fail'>,
  bytes: Buffer,
  take: (registration: IndexedRegistration) => void,
): void {
  const small = bytes.length <= SMALL_BYTES_MAX ? decode(bytes) : null;
  if (small !== null && (small.changedTopics.length === 0 || table.topicCount <= SMALL_TOPICS_MAX))
    return take(small);
  if (!memory.reserve(bytes.length))
    throw new RpcError(
      'RESOURCE_EXHAUSTED',
      `${memory.usedBytes} bytes of registrations are waiting; try again`,
    );
  const finish = async (): Promise<void> => {
    const registration = small ?? (await decodeInSlices(slicer, bytes));
    while (slicer.isDue) await slicer.pause();
    if (!stream.closed) take(registration);
    stream.resume();
  };
  stream.pause();
  finish()
    .finally(() => memory.release(bytes.length))
    .catch((error: unknown) => stream.fail(error as Error));
}

async function decodeInSlices(slicer: Slicer, bytes: Buffer): Promise<IndexedRegistration> {
  const steps = decodeAndIndex(bytes);
  await slicer.pause();
  for (;;) {
    while (slicer.isDue) await slicer.pause();
    const step = wellFormed(() => steps.next());
    if (step.done === true) return step.value;
  }
}

function* decodeAndIndex(bytes: Buffer): Steps<IndexedRegistration> {
  const { request } = loadService(NAMESRV_SERVICE).get('Register')!;
  const registration = (yield* decodeInParts(request, bytes)) as BrokerRegistration;
  const topicsByName = new Map<string, RouteTopic>();
  const index = (topic: RouteTopic): void => void topicsByName.set(topic.name, topic);
  yield* eachInSteps(registration.topics, index);
  return { ...registration, topicsByName };
}

function decode(bytes: Buffer): BrokerRegistration {
  const { request } = loadService(NAMESRV_SERVICE).get('Register')!;
  return wellFormed(() => request.decode(bytes) as BrokerRegistration);
}

/** @throws RpcError INVALID_ARGUMENT if `read` throws */
export function wellFormed<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new RpcError('INVALID_ARGUMENT', `cannot decode the message: ${errorText(error)}`);
  }
}
