/* Stored and replicated data is upgraded, never refused. See docs/internals/formats/index.md. */
import { createHash } from 'node:crypto';
import { appendFileSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { FORMAT_VERSION_MAX, FORMAT_VERSION_MIN } from '@raftmq/base';
import { Enum, Namespace, Root, Service, Type, type ReflectionObject } from 'protobufjs';
import { CHECKOUT } from '../checkout.js';
import { filesOf } from '../harness/files.js';

/** The SHA-256 digest of the golden data of each format version. Add lines, but never change one. */
const GOLDEN_DIGESTS: Readonly<Record<number, string>> = {
  11: '55c40f3e844f546349f498ea4bf759d724210cf81eb898c3241eba5a34befe0a',
  12: 'a076385ed18f88b0f3e50b794ce205df29f7b90ce7913f5ae7e486873e7224f7',
};

test('this build supports every format version since the first release', () => {
  const versions = Object.keys(GOLDEN_DIGESTS).map(Number);
  expect(FORMAT_VERSION_MIN).toBe(11);
  expect(versions).toEqual(versions.map((_, at) => FORMAT_VERSION_MIN + at));
  expect(versions.at(-1)).toBe(FORMAT_VERSION_MAX);
});

test.each(Object.entries(GOLDEN_DIGESTS))(
  'the golden data of format version %s is unchanged',
  (version, digest) => {
    const golden = join(CHECKOUT, 'test/integration/storage/testdata', `format-${version}`);
    // Only a file has a digest after its name. Git keeps no empty directory.
    const files = filesOf(golden).filter((line) => line.includes(' '));
    expect(createHash('sha256').update(files.join('\n')).digest('hex')).toBe(digest);
  },
);

/** One line for each field, enum value and method. */
function membersOf(definition: ReflectionObject): string[] {
  const name = definition.fullName.slice(1);
  const nested = definition instanceof Namespace ? definition.nestedArray.flatMap(membersOf) : [];
  if (definition instanceof Enum)
    return Object.entries(definition.values).map(([value, id]) => `${name} ${id} ${value}`);
  if (definition instanceof Service)
    return definition.methodsArray.map(
      (method) => `${name} ${method.name} ${method.requestType} ${method.responseType}`,
    );
  if (!(definition instanceof Type)) return nested;
  const fields = definition.fieldsArray.map(({ id, name: field, type, map, repeated }) => {
    const kind = map ? 'map ' : repeated ? 'repeated ' : '';
    return `${name} ${id} ${kind}${type} ${field}`;
  });
  return [...fields, ...nested];
}

// `REWRITE=1` only adds the lines of new members.
test('no released field or method of proto/raftmq has changed or gone', () => {
  const schema = new Root();
  schema.resolvePath = (_, file) => join(CHECKOUT, 'proto', file);
  const files = readdirSync(join(CHECKOUT, 'proto/raftmq'), { recursive: true, encoding: 'utf8' });
  schema.loadSync(
    files.filter((file) => file.endsWith('.proto')).map((file) => `raftmq/${file}`),
    { keepCase: true },
  );
  const current = new Set(membersOf(schema.lookup('raftmq')!));
  const path = join(__dirname, 'testdata', 'released-proto.txt');
  const released = new Set(readFileSync(path, 'utf8').match(/.+/g));
  if (process.env['REWRITE'] === '1') {
    const added = [...current].filter((line) => !released.has(line));
    appendFileSync(path, added.map((line) => `${line}\n`).join(''));
  }
  expect(released.size).toBeGreaterThan(0);
  expect([...released].filter((line) => !current.has(line))).toEqual([]);
});
