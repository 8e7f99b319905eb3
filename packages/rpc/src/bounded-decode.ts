/* Decodes messages with the generic codec, whose time grows with the number of values. */
import { type Steps } from '@raftmq/base';
import { fileOf, loadProto, type ProtoMethod } from './load.js';
import { BYTES, readVarint, skip, wireTypeOf, type FieldShape } from './wire-check.js';

const BYTES_PER_PART = 4 * 1024;
/** The values that are counted in one step. */
const VALUES_PER_STEP = 256;
/** The values that cannot be split: those of one element of a list, and those outside all lists. */
const UNSPLIT_VALUES_MAX = 8_192;
const STRING_BYTES_MAX = 256 * 1024;

interface Descriptor {
  readonly field: readonly (FieldShape & { readonly typeName: string })[];
}

interface Field {
  readonly wireType: number;
  readonly isList: boolean;
  readonly isString: boolean;
  readonly message: Shape | null;
}

type Shape = ReadonlyMap<number, Field>;

const shapes = new WeakMap<ProtoMethod, Shape>();

/**
 * Decodes a message from another node, one part per step: protobuf reads concatenated messages as one,
 * with their lists joined. At the top level, it must have no map, and only a list may occur twice.
 *
 * @throws a plain Error for a malformed message
 */
export function* decodeInParts(codec: ProtoMethod['request'], bytes: Buffer): Steps<object> {
  let end = partEnd(bytes, 0);
  const message = codec.decode(bytes.subarray(0, end)) as Record<string, unknown>;
  for (let at = end; at < bytes.length; at = end) {
    yield;
    end = partEnd(bytes, at);
    const part = codec.decode(bytes.subarray(at, end)) as Record<string, unknown>;
    for (const [name, value] of Object.entries(part)) {
      if (Array.isArray(value)) for (const item of value) (message[name] as unknown[]).push(item);
      else if (Buffer.isBuffer(value) ? value.length > 0 : value) message[name] = value;
    }
  }
  return message;
}

/** The first boundary between fields after the bytes of one part. */
function partEnd(bytes: Buffer, from: number): number {
  if (bytes.length - from <= BYTES_PER_PART) return bytes.length;
  let at = from;
  while (at < from + BYTES_PER_PART) {
    const tag = readVarint(bytes, at);
    at = skip(bytes, tag.end, tag.value % 8);
  }
  if (at > bytes.length) throw new Error('a field runs past the end of the message');
  return at;
}

/**
 * Decodes a request like `method.request.decode`, but its lists in parts. The request type must not
 * be recursive, and may contain only top-level messages of its own package.
 *
 * @param valuesMax the limit on fields and list elements at all levels
 * @throws a plain Error for a request that is malformed or exceeds a limit
 */
export function* decodeInSteps(
  method: ProtoMethod,
  bytes: Buffer,
  valuesMax: number,
): Steps<object> {
  const shape = requestShape(method);
  const counter = new ValueCounter(bytes);
  const singles: Buffer[] = [];
  let singleValues = 0;
  let stepValues = 0;
  while (counter.at < bytes.length) {
    const { at, values } = counter;
    if (counter.pass(shape, bytes.length, values + UNSPLIT_VALUES_MAX)?.isList !== true) {
      singles.push(bytes.subarray(at, counter.at));
      singleValues += counter.values - values;
    }
    if (singleValues > UNSPLIT_VALUES_MAX) throw tooMany(UNSPLIT_VALUES_MAX, 'outside its lists');
    if (counter.values > valuesMax) throw tooMany(valuesMax, 'in total');
    if (counter.values - stepValues < VALUES_PER_STEP) continue;
    stepValues = counter.values;
    yield;
  }
  const fields = Object.entries(yield* decodeInParts(method.request, bytes));
  const lists = Object.fromEntries(fields.filter(([, value]) => Array.isArray(value)));
  // A client may repeat any field, so the codec gets the other fields together.
  return { ...method.request.decode(Buffer.concat(singles)), ...lists };
}

/** Walks an encoded message, and counts its values. */
class ValueCounter {
  at = 0;
  values = 0;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Moves past one field, and returns it if it is known. */
  pass(shape: Shape, messageEnd: number, valuesMax: number): Field | undefined {
    const bytes = this.#bytes;
    const tag = readVarint(bytes, this.at);
    const number = Math.floor(tag.value / 8);
    const wireType = tag.value % 8;
    const field = shape.get(number);
    const end = skip(bytes, tag.end, wireType);
    const start = wireType === BYTES ? readVarint(bytes, tag.end).end : tag.end;
    if (end > messageEnd) throw new Error(`field ${number} runs past the end of the message`);
    // The codec truncates a tag to 32 bits, and would then read another field.
    if (tag.value >= 2 ** 32) throw new Error(`field ${number} is out of range`);
    this.#count(valuesMax);
    if (field !== undefined && field.wireType !== wireType) {
      if (!field.isList || wireType !== BYTES)
        throw new Error(`field ${number} has wire type ${wireType}`);
      for (let at = start; at < end; at = skip(bytes, at, field.wireType)) this.#count(valuesMax);
    } else if (field?.message) {
      for (this.at = start; this.at < end;) this.pass(field.message, end, valuesMax);
    } else if (field?.isString === true && end - start > STRING_BYTES_MAX)
      throw new Error(`field ${number} has ${end - start} bytes; send at most ${STRING_BYTES_MAX}`);
    this.at = end;
    return field;
  }

  #count(valuesMax: number): void {
    if (++this.values > valuesMax) throw tooMany(UNSPLIT_VALUES_MAX, 'in one field');
  }
}

function tooMany(limit: number, where: string): Error {
  return new Error(`it has more than ${limit} values ${where}; send fewer at a time`);
}

function requestShape(method: ProtoMethod): Shape {
  const known = shapes.get(method);
  if (known !== undefined) return known;
  const service = method.path.split('/')[1]!;
  const definitions: Record<string, unknown> = loadProto(fileOf(service));
  const named = (name: string): unknown => definitions[service.replace(/\w+$/, name)];
  const shapeOf = (definition: unknown): Shape =>
    new Map(
      (definition as { type: Descriptor }).type.field.map(({ number, type, label, typeName }) => [
        number,
        {
          wireType: wireTypeOf(type),
          isList: label === 'LABEL_REPEATED',
          isString: type === 'TYPE_STRING',
          message: type === 'TYPE_MESSAGE' ? shapeOf(named(typeName)) : null,
        },
      ]),
    );
  const methods = definitions[service] as Record<string, { requestType: unknown }>;
  const shape = shapeOf(methods[method.name]!.requestType);
  shapes.set(method, shape);
  return shape;
}
