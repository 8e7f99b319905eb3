/* Derives the variants of a request mechanically, and encodes them. */
import { encodeSendPart, formatProperties } from '@raftmq/protocol';

type Value = string | number | boolean | readonly Value[] | Tree;

export interface Tree {
  readonly [name: string]: Value;
}

/** A request, with all its names as keys. */
export interface Request {
  /** The JSON header of the frame, with {@link HEADER} in place of the `extFields`. */
  readonly frame: Tree;
  /** The `extFields`. An object stands for message properties. */
  readonly header: Tree;
  /** A text is a message body, a list has the properties of each message of a batch, and an object is JSON. */
  readonly body: string | readonly Tree[] | Tree;
  /** Numbers and booleans in `extFields` are JSON values, not strings. */
  readonly isUnquoted?: true;
}

export interface Variant {
  /** `-PATH` leaves a field out, and `^PATH` writes its name in another case. */
  readonly name: string;
  readonly apply: (request: Request) => Request;
}

export const HEADER = '<header>';

/** The request as the Java client sends it. */
export const COMPLETE: Variant = { name: 'complete', apply: (request) => request };

/** The new name and value of a field; null leaves it out. A path has no list indexes. */
type Change = (name: string, value: Value, path: string) => readonly [string, Value] | null;

const isList = (value: Value): value is readonly Value[] => Array.isArray(value);

function changed<T extends Value>(value: T, prefix: string, change: Change): T {
  if (typeof value !== 'object') return value;
  if (isList(value)) return value.map((item) => changed(item, prefix, change)) as Value as T;
  const fields = Object.entries(value).map(([name, inner]) =>
    change(name, changed(inner, `${prefix}${name}.`, change), prefix + name),
  );
  return Object.fromEntries(fields.filter((field) => field !== null)) as T;
}

function variant(name: string, change: Change): Variant {
  return {
    name,
    apply: ({ frame, header, body }) => ({
      frame: changed(frame, 'frame.', change),
      header: changed(header, '', change),
      body: changed(body, 'body.', change),
    }),
  };
}

/** A variant that changes every field of a JSON body. */
const wholeBody = (name: string, change: Change): Variant =>
  variant(name, (key, value, path) =>
    path.startsWith('body.') ? change(key, value, path) : [key, value],
  );

const capitalized = (name: string): string => name[0]!.toUpperCase() + name.slice(1);
const otherCase = (name: string): string =>
  capitalized(name) === name ? name.toLowerCase() : capitalized(name);
const isZero = (value: Value): boolean =>
  value === 0 || value === false || value === '' || (isList(value) && value.length === 0);

const BODY_VARIANTS = [
  wholeBody('PascalCase', (name, value) => [capitalized(name), value]),
  wholeBody('UPPERCASE', (name, value) => [name.toUpperCase(), value]),
  wholeBody('lowercase', (name, value) => [name.toLowerCase(), value]),
  wholeBody('snake_case', (name, value) => [name.replace(/[A-Z]+/g, '_$&').toLowerCase(), value]),
  wholeBody('quoted', (name, value) => [name, typeof value === 'object' ? value : `${value}`]),
];

/** @param variesFrame also varies the fields that all requests have */
export function variantsOf(request: Request, variesFrame: boolean): Variant[] {
  const paths = new Set<string>();
  variant('', (name, value, path) => {
    if (!path.startsWith('frame.') || variesFrame) paths.add(path);
    return [name, value];
  }).apply(request);
  const { body } = request;
  const all: Variant[] = [
    ...[...paths].flatMap((own) => [
      variant(`-${own}`, (name, value, path) => (path === own ? null : [name, value])),
      variant(`^${own}`, (name, value, path) => [path === own ? otherCase(name) : name, value]),
    ]),
    variant('no-zeros', (name, value) => (isZero(value) ? null : [name, value])),
    { name: 'unquoted', apply: (one) => ({ ...one, isUnquoted: true }) },
    ...(typeof body === 'object' && !isList(body) ? BODY_VARIANTS : []),
  ];
  const complete = encodeRequest(request);
  // Without its code, it is not the same request.
  return all.filter(
    ({ name, apply }) => name !== '-frame.code' && !encodeRequest(apply(request)).equals(complete),
  );
}

const propertiesOf = (tree: Tree): Map<string, string> =>
  new Map(Object.entries(tree as Record<string, string>));

function encodeBody(body: Request['body']): Buffer {
  if (typeof body === 'string') return Buffer.from(body);
  if (!isList(body)) return Buffer.from(JSON.stringify(body));
  const parts = body.map((tree, i) =>
    encodeSendPart({ flag: 7, body: Buffer.from(`part${i}`), properties: propertiesOf(tree) }),
  );
  return Buffer.concat(parts);
}

/** The frame, with a JSON header. */
export function encodeRequest({ frame, header, body, isUnquoted }: Request): Buffer {
  const fields = Object.entries(header).map(([name, value]): [string, Value] => {
    if (typeof value === 'object') return [name, formatProperties(propertiesOf(value as Tree))];
    return [name, isUnquoted ? value : `${value}`];
  });
  const extFields = fields.length === 0 ? undefined : Object.fromEntries(fields);
  const json = Buffer.from(
    JSON.stringify(frame, (_, value: Value) => (value === HEADER ? extFields : value)),
  );
  const bytes = Buffer.concat([Buffer.alloc(8), json, encodeBody(body)]);
  bytes.writeUInt32BE(bytes.length - 4);
  bytes.writeUInt32BE(json.length, 4);
  return bytes;
}
