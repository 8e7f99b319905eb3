/*
 * Gives every client a message body in a form that it can read (ADR 0035).
 *
 * A body is stored as the producer sent it. A client that reads the stored format gets the stored
 * bytes. Any other client gets the decompressed body, or a recompressed one if the decompressed
 * body would exceed the client's frame size. An uncompressed body is compressed if the encoded
 * response would exceed that size.
 */

import { promisify } from 'node:util';
import { deflate, gzip } from 'node:zlib';
import {
  errorText,
  LogRateLimiter,
  MqError,
  Slicer,
  type Clock,
  type Logger,
  type SchedulingClock,
} from '@raftmq/base';
import {
  compressionOf,
  consumeLimits,
  decodeStoredMessage,
  largeMessageLimits,
  recordOfDelivery,
  recordWithBody,
  responseFieldsBytesMax,
  storedBody,
  storedBodySizeBytes,
  storedMessageId,
  storedSysFlag,
  storedTopic,
  type Compression,
  type BodyReader,
} from '@raftmq/protocol';
import { decompress } from './decompress.js';

/** The user property that marks a body that is delivered as stored because conversion failed. */
export const BODY_ERROR_PROPERTY = 'RAFTMQ_BODY_ERROR';

/** The limit on one decompressed body. */
export const DECOMPRESSED_BYTES_MAX = largeMessageLimits.frameBytesMax;
/** A response ends with the message at which its decompressed bodies reach this size. */
const RESPONSE_BUDGET_BYTES = consumeLimits.receiveFrameSizeBytesMax;
/** The limit on a response with several records, each of which may get further properties. */
const RESPONSE_BYTES_MAX = largeMessageLimits.frameBytesMax - 1024 * 1024;
const SMALL_FRAME_BYTES = consumeLimits.receiveFrameSizeBytesMax;
/** What a remoting response adds to a record: its header, and the properties of a delivery. */
const REMOTING_FIELDS_BYTES = 8 * 1024;
/** The most that gRPC's encoding adds to a record: it can triple the 32 KiB of properties. */
const ENCODING_GROWTH_BYTES_MAX = 128 * 1024;
const BY_FIRST_BYTE: Readonly<Record<number, Compression>> = { 0x1f: 'gzip', 0x78: 'zlib' };

const compressors = { gzip: promisify(gzip), zlib: promisify(deflate) } as const;

/** A record in the form for one reader. */
interface ConvertedRecord {
  /**
   * After an error: the stored bytes, declared uncompressed, with {@link BODY_ERROR_PROPERTY}. If they
   * exceed a known frame limit, the body is empty, because the reader would fail the whole response.
   */
  readonly record: Buffer;
  /** Why the body could not be converted; otherwise null. */
  readonly error: string | null;
}

/** Counts the bodies that were converted, and those that could not be. */
export interface BodyProbe {
  bodiesConverted: number;
  bodiesFailed: number;
}

/** A body, and the format that it is compressed with. */
interface Body {
  readonly body: Buffer;
  readonly compression: Compression | null;
}

/** Whether the encoded response with this record fits the reader's frame. Every record fits a large one. */
export function fitsFrame({ frameBytesMax }: BodyReader, record: Buffer): boolean {
  return (
    frameBytesMax > SMALL_FRAME_BYTES ||
    record.length + ENCODING_GROWTH_BYTES_MAX <= frameBytesMax ||
    storedBodySizeBytes(record) + responseFieldsBytesMax(record) <= frameBytesMax
  );
}

/** Whether a reader gets this record unchanged. Allocates nothing for an uncompressed body far below 4 MiB. */
export function readsAsStored(reader: BodyReader, record: Buffer): boolean {
  if (!fitsFrame(reader, record)) return false;
  const compression = compressionOf(storedSysFlag(record));
  if (compression === null) return true;
  // Apache RocketMQ's old clients and its C++ SDK declare zlib with the flags of gzip.
  const format = compression === 'gzip' ? BY_FIRST_BYTE[storedBody(record)[0]!] : compression;
  return reader.stored.includes(format as Compression);
}

/**
 * Converts bodies one at a time, so that conversions use one thread of the pool that disk writes
 * share. Each response has at most one body waiting.
 */
export class BodyConverter {
  readonly #probe: BodyProbe;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #slicer: Slicer;
  readonly #logger: Logger;
  readonly #logLimiter = new LogRateLimiter(1_000);
  #last: Promise<unknown> = Promise.resolve();

  constructor(clock: SchedulingClock, logger: Logger, probe: BodyProbe) {
    this.#probe = probe;
    this.#clock = clock;
    this.#slicer = new Slicer(clock, 'deliveries');
    this.#logger = logger;
  }

  /**
   * Converts the records of one response. Never rejects.
   *
   * @returns the first records, at least one; the others exceed the budget of the response
   */
  async convert(records: readonly Buffer[], reader: BodyReader): Promise<ConvertedRecord[]> {
    const converted: ConvertedRecord[] = [];
    const budget = { leftBytes: RESPONSE_BUDGET_BYTES };
    let sizeBytes = 0;
    for (const record of records) {
      if (budget.leftBytes <= 0) break;
      const one = readsAsStored(reader, record)
        ? { record, error: null }
        : await this.#convertRecord(record, reader, budget);
      sizeBytes += one.record.length;
      if (converted.length > 0 && sizeBytes > RESPONSE_BYTES_MAX) break;
      converted.push(one);
    }
    return converted;
  }

  /** Converts a single record; see {@link ConvertedRecord.record}. Never rejects. */
  async convertOne(record: Buffer, reader: BodyReader): Promise<Buffer> {
    return (await this.convert([record], reader))[0]!.record;
  }

  /**
   * Converts a body that is not part of a record.
   *
   * @param maxBytes a larger body is compressed. The result may exceed this size by as much as the
   *   frames of the reader exceed 4 MiB.
   * @param budget is reduced by the decompressed size, or by its limit if decompression fails
   * @throws MqError MESSAGE_CORRUPTED if the body is malformed or too large
   */
  convertBody(
    body: Buffer,
    compression: Compression | 'unknown' | null,
    { large, frameBytesMax }: BodyReader,
    maxBytes: number = SMALL_FRAME_BYTES - REMOTING_FIELDS_BYTES,
    budget = { leftBytes: 0 },
  ): Promise<Body> {
    return this.#inTurn(async () => {
      let costBytes = DECOMPRESSED_BYTES_MAX;
      try {
        const plain =
          compression === null ? body : await decompress(body, compression, DECOMPRESSED_BYTES_MAX);
        costBytes = plain.length;
        const result: Body =
          plain.length <= maxBytes || large === null
            ? { body: plain, compression: null }
            : { body: await compressors[large](plain), compression: large };
        const limitBytes = maxBytes + frameBytesMax - SMALL_FRAME_BYTES;
        if (result.body.length > limitBytes)
          throw new Error(
            `it has ${result.body.length} bytes; the client accepts ${limitBytes} beside the properties; send smaller bodies, or consume with a client that accepts larger responses`,
          );
        this.#probe.bodiesConverted++;
        return result;
      } catch (error) {
        this.#probe.bodiesFailed++;
        throw new MqError(
          'MESSAGE_CORRUPTED',
          `cannot convert the ${compression ?? 'uncompressed'} body: ${errorText(error)}`,
        );
      } finally {
        budget.leftBytes -= costBytes;
      }
    });
  }

  /** The size of the smallest form in which a reader can get an uncompressed body. */
  async smallestSizeBytes(body: Buffer, { large }: BodyReader): Promise<number> {
    if (large === null) return body.length;
    return Math.min(body.length, (await this.#inTurn(() => compressors[large](body))).length);
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(async () => {
      if (this.#slicer.isDue) await this.#slicer.pause();
      return work();
    });
    this.#last = result.then(ignore, ignore);
    return result;
  }

  async #convertRecord(
    record: Buffer,
    reader: BodyReader,
    budget: { leftBytes: number },
  ): Promise<ConvertedRecord> {
    const stored = storedBody(record);
    const format = compressionOf(storedSysFlag(record));
    const fieldsBytes =
      reader.frameBytesMax > SMALL_FRAME_BYTES
        ? record.length - stored.length + REMOTING_FIELDS_BYTES
        : responseFieldsBytesMax(record);
    const maxBytes = SMALL_FRAME_BYTES - fieldsBytes;
    try {
      const result = await this.convertBody(stored, format, reader, maxBytes, budget);
      return { record: recordWithBody(record, result.body, result.compression), error: null };
    } catch (failure) {
      const error = (failure as Error).message;
      const suppressed = this.#logLimiter.pass(this.#clock.monotonicMs());
      if (suppressed !== null)
        this.#logger.warn(
          { topic: storedTopic(record), messageId: storedMessageId(record), error, suppressed },
          'message body cannot be converted for a client',
        );
      // A client that fails to decompress one body may drop the rest of the response.
      const raw = recordWithBody(record, stored, null);
      const property = `${BODY_ERROR_PROPERTY}\x01${error}\x02`;
      const { reconsumeTimes } = decodeStoredMessage(record);
      const marked = recordOfDelivery(raw, property, reconsumeTimes) ?? raw;
      const fits = reader.isFrameAssumed === true || fitsFrame(reader, marked);
      return { record: fits ? marked : recordWithBody(marked, Buffer.alloc(0), null), error };
    }
  }
}

function ignore(): void {}
