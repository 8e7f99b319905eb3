/* The codecs of simple metadata values. */

import { type WallMs } from '@raftmq/base';
import { type AttributeSet } from '@raftmq/protocol';
import { type BinaryReader, type BinaryWriter } from './binary.js';
import { binaryCodec, type Codec } from './kinds.js';

/** One byte, in which 1 means true. */
export const flagCodec = binaryCodec<boolean>(
  (writer, value) => writer.flag(value),
  (reader) => reader.byte() === 1,
);

export const timeCodec = binaryCodec<WallMs>(
  (writer, value) => writer.varint(value),
  (reader) => reader.varint(),
);

/** UTF-8 without a length. @param parse returns undefined if the text is invalid */
function wholeText<Value>(
  format: (value: Value) => string,
  parse: (text: string) => Value | undefined,
): Codec<Value> {
  return binaryCodec(
    (writer, value) => writer.rest(Buffer.from(format(value))),
    (reader) => parse(reader.rest().toString()) ?? reader.fail('has an invalid text'),
  );
}

export const textCodec = wholeText<string>(String, (text) => text);

export const decimalTimeCodec = wholeText<WallMs>(String, (text) =>
  /^\d{1,15}$/.test(text) ? Number(text) : undefined,
);

export function wordCodec<const Word extends string>(words: readonly Word[]): Codec<Word> {
  return wholeText<Word>(String, (text) => words.find((word) => word === text));
}

function parseObject(text: string): object | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** A JSON object whose writer has validated its fields. */
export function jsonCodec<Value extends object>(): Codec<Value> {
  return wholeText<Value>(JSON.stringify, (text) => parseObject(text) as Value | undefined);
}

/** A JSON object in which an absent attribute has its default. Unknown ones are ignored. */
export function attributesCodec<Values extends object>(set: AttributeSet<Values>): Codec<Values> {
  return wholeText<Values>(
    (values) => JSON.stringify(set.pick(values)),
    (text) => {
      const stored = parseObject(text);
      const values = stored && set.pick(stored);
      const hasType = (name: keyof Values): boolean =>
        typeof values?.[name] === typeof set.defaults[name];
      return set.names.every(hasType) ? values : undefined;
    },
  );
}

/** Writes a count, and then each item. */
export function writeList<Item>(
  writer: BinaryWriter,
  items: readonly Item[],
  write: (item: Item) => void,
): void {
  writer.varint(items.length);
  for (const item of items) write(item);
}

/** @param itemBytesMin see `BinaryReader.count` */
export function readList<Item>(
  reader: BinaryReader,
  itemBytesMin: number,
  read: () => Item,
): Item[] {
  return Array.from({ length: reader.count(itemBytesMin) }, read);
}

export function writeTexts(writer: BinaryWriter, texts: readonly string[]): void {
  writeList(writer, texts, (text) => writer.text(text));
}

export function readTexts(reader: BinaryReader): string[] {
  return readList(reader, 1, () => reader.text());
}
