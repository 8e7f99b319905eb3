import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { environmentName, flagName, type Setting } from '@raftmq/base';
import { brokerSettings } from '@raftmq/broker';
import { CHECKOUT } from '../checkout.js';
import { markdownFiles, readPage } from './pages.js';

function namesWhere(matches: (setting: Setting<unknown>) => boolean | undefined): string[] {
  return Object.entries(brokerSettings).flatMap(([name, one]) => (matches(one) ? [name] : []));
}

test('a broker has at most 110 supported settings', () => {
  expect(namesWhere(({ advanced }) => !advanced).length).toBeLessThanOrEqual(110);
});

test('every broker setting has a subject', () => {
  expect(namesWhere(({ subject }) => subject === undefined)).toEqual([]);
});

test('no live setting is advanced, because later versions must apply its stored value', () => {
  expect(namesWhere(({ live, advanced }) => live && advanced)).toEqual([]);
});

test('guides, deployment files and RocketMQ keys use only supported settings', () => {
  const spellings = namesWhere(({ advanced }) => advanced).flatMap((name) => [
    name,
    flagName(name),
    environmentName(name),
  ]);
  const pattern = new RegExp(`\\b(${spellings.join('|')})\\b`, 'g');
  const guides = [...markdownFiles('docs'), ...markdownFiles('examples')].filter(
    (path) => !/\/(internals|reference)\//.test(path),
  );
  const deployment = readdirSync(join(CHECKOUT, 'deploy'), { recursive: true, encoding: 'utf8' })
    .map((name) => join('deploy', name))
    .filter((path) => statSync(join(CHECKOUT, path)).isFile());
  const uses = [...guides, ...deployment, 'README.md', 'docs/reference/rocketmq-keys.md'].flatMap(
    (path) => (readPage(path).match(pattern) ?? []).map((name) => `${path}: ${name}`),
  );
  expect(uses).toEqual([]);
});
