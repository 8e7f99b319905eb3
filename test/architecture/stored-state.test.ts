/* The schema is the only declaration of each kind of stored state, and the format pages specify all of it. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { COLD_ROWS, METADATA, ROWS } from '@raftmq/broker-store/schema';
import { groupOptions, topicOptions } from '@raftmq/protocol';
import { withoutComments } from '../jobs/references.js';
import { isForTests, ofPackage, root } from './sources.js';

const KINDS = [METADATA, ROWS, COLD_ROWS].flatMap(({ kinds }) => Object.keys(kinds));
const firstSegment = (key: string): string => key.split('/')[0]!;

/** The start of a key that is put together or cut by hand: `kind/${name}`, or 'kind/' by itself. */
const HANDWRITTEN_KEY = new RegExp(`(\`(${KINDS.join('|')})/\\$\\{|'(${KINDS.join('|')})/')`, 'g');

describe('the kinds of stored state', () => {
  test('are those that the format page specifies', () => {
    const specified = readFileSync(join(root, 'docs/internals/formats/commands.md'), 'utf8')
      .split(/\r?\n/)
      .flatMap((line) => /^\| (`.*?) \|/.exec(line)?.[1]?.match(/(?<=`)[a-z-]+\/[a-z-]*/g) ?? []);
    const isSpecified = (kind: string): boolean =>
      specified.some((key) => key === kind || key === `${kind}/`);
    expect(KINDS.filter((kind) => !isSpecified(kind))).toEqual([]);
    expect(new Set(specified.map(firstSegment))).toEqual(new Set(KINDS.map(firstSegment)));
  });

  test('have keys that only the schema builds and parses', () => {
    expect("`topic/${name}` + key.slice('broker/'.length)".match(HANDWRITTEN_KEY)).toHaveLength(2);
    const handwritten = ['broker', 'broker-store']
      .flatMap(ofPackage)
      .filter((source) => !isForTests(source))
      .flatMap(({ path, text }) =>
        (withoutComments(path, text).match(HANDWRITTEN_KEY) ?? []).map((key) => `${path}: ${key}`),
      );
    expect(handwritten).toEqual([]);
  });
});

test('the guide to `raftmq apply` names every attribute of a topic and a consumer group', () => {
  const guide = readFileSync(join(root, 'docs/operate/apply.md'), 'utf8');
  const names = [...topicOptions.names, ...groupOptions.names];
  expect(names.filter((name) => !guide.includes(`\`${name}\``))).toEqual([]);
});
