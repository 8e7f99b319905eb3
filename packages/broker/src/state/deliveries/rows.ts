import { atOnce, type Steps } from '@raftmq/base';
import { BinaryWriter, openRow, readDeliveryHead, rowVersion } from '@raftmq/broker-store/schema';
import { ConcurrentDelivery } from './concurrent-delivery.js';
import { writeSnapshot } from './concurrent-row.js';
import { OrderedDelivery } from './ordered-delivery.js';

/** A concurrent or a FIFO delivery state. */
export type Delivery = ConcurrentDelivery | OrderedDelivery;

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
  writer.byte(rowVersion);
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
  const reader = openRow(row, what);
  const head = readDeliveryHead(reader);
  const delivery = (head.isOrdered ? OrderedDelivery : ConcurrentDelivery).read(head, reader);
  reader.finish();
  return delivery;
}

/** Creates a state with nothing in flight, by default at the beginning of the queue. */
export function newDelivery(ordered: boolean, committedOffset = 0, epoch = 0): Delivery {
  return ordered
    ? new OrderedDelivery(committedOffset, epoch)
    : new ConcurrentDelivery(committedOffset, epoch);
}
