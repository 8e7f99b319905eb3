import { atOnce, MqError, type Steps } from '@raftmq/base';
import { BinaryReader, BinaryWriter } from '@raftmq/broker-store/schema';
import { ConcurrentDelivery } from './concurrent-delivery.js';
import { writeSnapshot } from './concurrent-row.js';
import { OrderedDelivery } from './ordered-delivery.js';

/** A concurrent or a FIFO delivery state. */
export type Delivery = ConcurrentDelivery | OrderedDelivery;

const ROW_VERSION = 1;

/**
 * A delivery state as a row: version, kind (0 concurrent, 1 ordered), then what the state writes.
 * Canonical: equal states give equal bytes on every replica.
 */
export function writeDeliveryRow(delivery: Delivery): Buffer {
  return atOnce(deliveryRowSteps(delivery));
}

/**
 * Encodes a row in steps. The result reflects the state at the time of this call.
 * @param isLazy uses copy-on-write: the call is free, but changes cost more until the first step,
 *   so use it only if the steps are certain to run
 */
export function deliveryRowSteps(delivery: Delivery, isLazy = false): Steps<Buffer> {
  const writer = new BinaryWriter();
  writer.byte(ROW_VERSION);
  writer.byte(delivery.kind === 'ordered' ? 1 : 0);
  if (delivery.kind === 'concurrent')
    return finished(writer, writeSnapshot(writer, delivery.snapshot(isLazy)));
  // A FIFO state is small, because at most one batch is in flight.
  delivery.write(writer);
  return finished(writer);
}

function* finished(writer: BinaryWriter, steps?: Steps<void>): Steps<Buffer> {
  if (steps !== undefined) yield* steps;
  return writer.finish();
}

/**
 * Reads a row.
 * @throws MqError VERSION_UNSUPPORTED or LOG_CORRUPTED
 */
export function readDeliveryRow(row: Buffer, what: string): Delivery {
  const reader = new BinaryReader(row, 0, row.length, what);
  const version = reader.byte();
  if (version !== ROW_VERSION) {
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `${what} has version ${version}: written by a newer version of RaftMQ`,
    );
  }
  const ordered = reader.flag();
  const delivery = ordered ? OrderedDelivery.read(reader) : ConcurrentDelivery.read(reader);
  reader.finish();
  return delivery;
}

/** Creates a state with nothing in flight, by default at the beginning of the queue. */
export function newDelivery(ordered: boolean, committedOffset = 0, epoch = 0): Delivery {
  return ordered
    ? new OrderedDelivery(committedOffset, epoch)
    : new ConcurrentDelivery(committedOffset, epoch);
}
