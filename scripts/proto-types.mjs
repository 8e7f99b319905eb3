// Generates TypeScript from proto/: the types of the generic codec, and the tags of the hand-written
// codecs (docs/internals/adr/0028-admin-client-on-grpc-js.md).
//   node scripts/proto-types.mjs           writes the files
//   node scripts/proto-types.mjs --check   exits with code 1 if a committed file is stale
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { root } from './run.mjs';

const { Enum, Root, Service, Type, types } = protobuf;
const SCALARS = { string: 'string', bool: 'boolean', bytes: 'Buffer' };
/** The names of the fields that hold a point in time. The other fields that end in `Ms` are durations. */
const TIME_FIELD =
  /(At|Active|Delivery|^(before|born|due|first|from|last|newest|now|oldest|oldestWaiting|since|stored|through|time))Ms$|[tT]imestamp(Ms)?$/;
const LENGTH_DELIMITED = 2;
const LINE_LENGTH = 140;
/** The messages of RocketMQ for which packages/protocol uses the generic codec. */
const GENERIC_MESSAGES = ['QueryRoute', 'QueryAssignment'].flatMap((method) => [
  `${method}Request`,
  `${method}Response`,
]);

const schema = new Root();
schema.resolvePath = (_, file) => join(root, 'proto', file);
schema.loadSync(
  ['raftmq/admin/v1/admin.proto', 'raftmq/peer/v1/peer.proto', 'apache/rocketmq/v2/service.proto'],
  { alternateCommentMode: true },
);
schema.resolveAll();
const rocketmq = schema.lookup('apache.rocketmq.v2');

/** These definitions and all that their fields refer to, sorted by name. */
function withDependencies(definitions) {
  const found = new Set(definitions);
  for (const { fieldsArray = [] } of found)
    for (const { resolvedType } of fieldsArray) if (resolvedType) found.add(resolvedType);
  return [...found].sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
}

const nameOf = ({ name, parent }) => (parent instanceof Type ? `${nameOf(parent)}_${name}` : name);
const indent = (lines) => lines.map((line) => `  ${line}`);

function block(head, lines) {
  const oneLine = [head, '{', ...lines, '}'].join(' ');
  const fits = oneLine.length <= LINE_LENGTH && !oneLine.includes('/**');
  return fits ? [oneLine] : [`${head} {`, ...indent(lines), '}'];
}

/** Declares each definition after its comment. A field or method takes one line. */
const documented = (definitions, declare) =>
  definitions.flatMap((definition) => {
    const text = definition.comment?.replaceAll('\n', ' ').replaceAll('*/', '*\\/');
    const comment = text ? [`/** ${text} */`] : [];
    const code = declare(definition);
    return Array.isArray(code) ? [...comment, ...code] : [...comment, code].join(' ');
  });

/** A time is one that users see, unless the comment of its field mentions group time (ADR 0104). */
const numberType = (name, comment) =>
  TIME_FIELD.test(name) && !/group time/i.test(comment ?? '') ? 'WallMs' : 'number';

/** The type must match what `LOADER_OPTIONS` in packages/rpc/src/load.ts make the codec return. */
function declareField({ name, type, comment, resolvedType, map, repeated, partOf }) {
  const element = resolvedType
    ? nameOf(resolvedType)
    : (SCALARS[type] ?? numberType(name, comment));
  if (map) return `readonly ${name}: Record<string, ${element}>;`;
  if (repeated) return `readonly ${name}: readonly ${element}[];`;
  if (partOf) return `readonly ${name}?: ${element};`;
  return `readonly ${name}: ${element}${resolvedType instanceof Type ? ' | null' : ''};`;
}

function declareMethod({ name, requestStream, responseStream, requestType, responseType }) {
  if (requestStream) throw new Error(`${name}: request streams are not supported`);
  const kind = responseStream ? 'serverStream' : 'unary';
  return `${name}: { kind: '${kind}'; request: ${requestType}; response: ${responseType} };`;
}

function declareType(definition) {
  const name = nameOf(definition);
  // RocketMQ's clients may send enum values that this version does not know.
  if (definition instanceof Enum && definition.parent === rocketmq) return `type ${name} = number;`;
  if (definition instanceof Enum)
    return `type ${name} = ${Object.values(definition.values).join(' | ')};`;
  return block(
    `interface ${name}`,
    definition instanceof Service
      ? documented(definition.methodsArray, declareMethod)
      : documented(definition.fieldsArray, declareField),
  );
}

function namespace(name, definitions, extraLines = []) {
  const lines = documented(withDependencies(definitions), declareType);
  return block(`export declare namespace ${name}Proto`, [...lines, ...extraLines]);
}

const typesOf = (name) => [
  "import type { WallMs } from '@raftmq/base';",
  ...namespace(name, schema.lookup(`raftmq.${name}.v1`).nestedArray),
];

/** A tag is the field number times 8, plus the wire type. Repeated numbers are packed. */
function declareTag({ name, id, type, resolvedType, map, repeated }) {
  const scalar = types.basic[resolvedType instanceof Enum ? 'int32' : type];
  return `${name} = ${8 * id + (map || repeated ? LENGTH_DELIMITED : (scalar ?? LENGTH_DELIMITED))},`;
}

function tags() {
  const methods = [
    ...rocketmq.lookupService('MessagingService').methodsArray,
    schema.lookupService('raftmq.peer.v1.Peer').methods.ForwardCalls,
  ];
  const messages = methods.flatMap((one) => [one.resolvedRequestType, one.resolvedResponseType]);
  // How protobuf encodes each entry of a map<string, string>.
  const mapEntry = Type.fromJSON('MapEntry', {
    fields: { key: { id: 1, type: 'string' }, value: { id: 2, type: 'string' } },
  });
  return withDependencies([...messages, mapEntry])
    .filter((one) => one instanceof Type)
    .map(
      (one) => `export const enum ${nameOf(one)} { ${one.fieldsArray.map(declareTag).join(' ')} }`,
    );
}

const FILES = {
  'packages/rpc/src/generated/admin.ts': typesOf('admin'),
  'packages/rpc/src/generated/peer.ts': typesOf('peer'),
  'packages/protocol/src/generated/route.ts': namespace(
    'route',
    GENERIC_MESSAGES.map((name) => rocketmq.lookupType(name)),
    block(
      'interface Messages',
      GENERIC_MESSAGES.map((name) => `${name}: ${name};`),
    ),
  ),
  'packages/protocol/src/generated/tags.ts': tags(),
};

for (const [file, lines] of Object.entries(FILES)) {
  const path = join(root, file);
  const text = `// Generated from proto/ by \`npm run generate:proto\`. Do not edit.\n${lines.join('\n')}\n`;
  if (process.argv[2] !== '--check') writeFileSync(path, text);
  else if (!existsSync(path) || readFileSync(path, 'utf8') !== text) {
    console.error(`${file} is stale: run "npm run generate:proto"`);
    process.exitCode = 1;
  }
}
