/*
 * How a kind of stored state is declared. The tables are in metadata-kinds.ts and row-kinds.ts.
 *
 * Invariant: only a `Schema` builds or parses a key, and only the codec of a kind that has one
 * encodes or decodes its values.
 */

import { type ShareName } from '@raftmq/base';
import { BinaryReader, BinaryWriter } from './binary.js';

/** The bytes of a value. */
export interface Codec<Value> {
  encode(value: Value): Buffer;
  /**
   * @param key names the bytes in an error
   * @throws MqError LOG_CORRUPTED, VERSION_UNSUPPORTED
   */
  decode(bytes: Buffer, key: string): Value;
}

/** A codec that ignores the bytes after the fields that it knows. */
export function binaryCodec<Value>(
  write: (writer: BinaryWriter, value: Value) => void,
  read: (reader: BinaryReader) => Value,
): Codec<Value> {
  return {
    encode: (value) => {
      const writer = new BinaryWriter();
      write(writer, value);
      return writer.finish();
    },
    decode: (bytes, key) => read(new BinaryReader(bytes, 0, bytes.length, key)),
  };
}

/** What an operation does with a kind of state. `docs/internals/formats/copies.md` defines the words. */
type Verb = 'carries' | 'names' | 'waits' | 'omits' | 'own';

/** The decision for each operation that copies or removes state. A remark may follow its verb. */
export type Copies = Readonly<
  Record<'mirror' | 'backup' | 'export' | 'decommission', Verb | `${Verb}: ${string}`>
>;

/**
 * What keeps one Normal user from filling a table:
 * - the name of a share: each row counts in it, or belongs to one thing that does;
 * - `cluster`: only brokers, and users with a permission on the cluster or its users, add rows;
 * - `bounded`: the rows cannot crowd out those of others, for the reason that follows;
 * - `none`: nothing but the quotas that follow. `docs/reference/quota-rules.md` must say so.
 */
export type Share = ShareName | 'cluster' | `bounded: ${string}` | `none: ${string}`;

/** The parts of a key that can name the object to which the state belongs. */
export type Owner = 'topic' | 'group' | 'brokerGroup';

export interface Kind<Path extends readonly string[] = readonly string[]> {
  readonly description: string;
  /** The parts of a key after the name of the kind. Only the last one may contain a slash. */
  readonly path: Path;
  /** The state ends with the deletion of any of these. */
  readonly owners: readonly (Path[number] & Owner)[];
  readonly copies: Copies;
  readonly share: Share;
  readonly codec?: Codec<unknown>;
}

/** Declares a kind, and keeps the types of its path and its codec. */
export function kind<const Path extends readonly string[], const Declared extends Kind<Path>>(
  declared: Declared & { readonly path: Path },
): Declared {
  return declared;
}

type Strings<Path> = { -readonly [At in keyof Path]: string };

/** The parts of a key of this kind. */
export type PathOf<One extends Kind> = Extract<Strings<One['path']>, string[]>;

export type ValueOf<One extends Kind> = One extends { readonly codec: Codec<infer Value> }
  ? Value
  : never;

/** A key, taken apart. */
export type ParsedKey<Kinds extends Record<string, Kind>> = {
  [Name in keyof Kinds]: { readonly kind: Name; readonly path: PathOf<Kinds[Name]> };
}[keyof Kinds];

/** The kinds that share one key space. The name of a kind has one or two segments, and starts its keys. */
export class Schema<Kinds extends Record<string, Kind>> {
  readonly kinds: Kinds;
  readonly #byName: ReadonlyMap<string, Kind>;

  constructor(kinds: Kinds) {
    this.kinds = kinds;
    this.#byName = new Map(Object.entries(kinds));
  }

  key<Name extends keyof Kinds & string>(name: Name, ...path: PathOf<Kinds[Name]>): string {
    return path.length === 0 ? name : `${name}/${path.join('/')}`;
  }

  /** The common start of the keys whose first parts are these. */
  prefix(name: keyof Kinds & string, ...parts: string[]): string {
    return [name, ...parts, ''].join('/');
  }

  /** @returns null unless the key has a kind of this version, and all its parts */
  parse(key: string): ParsedKey<Kinds> | null {
    const segments = key.split('/');
    const nameLength = this.#byName.has(segments[0]!) ? 1 : 2;
    const name = segments.splice(0, nameLength).join('/');
    const count = this.#byName.get(name)?.path.length ?? Infinity;
    if (segments.length < count || (count === 0 && segments.length > 0)) return null;
    if (segments.length > count) segments.push(segments.splice(count - 1).join('/'));
    return { kind: name, path: segments } as ParsedKey<Kinds>;
  }

  /** @returns null for a key of another kind */
  pathOf<Name extends keyof Kinds & string>(name: Name, key: string): PathOf<Kinds[Name]> | null {
    const parsed = key.startsWith(name) ? this.parse(key) : null;
    return parsed?.kind === name ? parsed.path : null;
  }

  /** The objects with whose deletion the state under a key ends. */
  ownersOf({ kind: name, path }: ParsedKey<Kinds>): { owner: Owner; name: string }[] {
    const declared: Kind = this.kinds[name]!;
    return declared.owners.map((owner) => ({ owner, name: path[declared.path.indexOf(owner)]! }));
  }

  encode<Name extends keyof Kinds & string>(name: Name, value: ValueOf<Kinds[Name]>): Buffer {
    return this.kinds[name]!.codec!.encode(value);
  }

  /** @throws MqError LOG_CORRUPTED, VERSION_UNSUPPORTED */
  decode<Name extends keyof Kinds & string>(
    name: Name,
    bytes: Buffer,
    key: string = name,
  ): ValueOf<Kinds[Name]> {
    return this.kinds[name]!.codec!.decode(bytes, key) as ValueOf<Kinds[Name]>;
  }
}
