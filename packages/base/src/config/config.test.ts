import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readConfigFile } from './config-file.js';
import {
  bytes,
  choice,
  count,
  environmentName,
  flag,
  list,
  loadConfig,
  ms,
  text,
} from './config.js';

const table = {
  segmentSizeBytes: bytes({ default: 1024, min: 512, max: 1024 ** 3, doc: 'size' }),
  flushIntervalMs: ms({ default: 5, min: 0, max: 60_000, doc: 'interval' }),
  queuesMax: count({ default: 8, min: 1, max: 100, doc: 'queues' }),
  mode: choice({ default: 'SAFE', of: ['SAFE', 'FAST'], doc: 'mode' }),
  autoCreate: flag({ default: false, doc: 'auto' }),
  namesrvAddr: list({ default: [], env: 'NAMESRV_ADDR', doc: 'addresses' }),
  group: text({ default: 'a', pattern: /^[a-z-]+$/, doc: 'group' }),
};

let directory = '';
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-config-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function file(content: string): string {
  const path = join(directory, 'config.json');
  writeFileSync(path, content);
  return path;
}

describe('loadConfig', () => {
  test('takes defaults when nothing is set', () => {
    expect(loadConfig(table, {})).toEqual({
      segmentSizeBytes: 1024,
      flushIntervalMs: 5,
      queuesMax: 8,
      mode: 'SAFE',
      autoCreate: false,
      namesrvAddr: [],
      group: 'a',
    });
  });

  test('an empty NAMESRV_ADDR does not remove the addresses of the file', () => {
    const sources = { file: readConfigFile(file('{"namesrvAddr": ["x:1"]}')) };
    const addressesWith = (environment: Record<string, string>) =>
      loadConfig(table, { ...sources, environment }).namesrvAddr;
    expect(addressesWith({ NAMESRV_ADDR: '' })).toEqual(['x:1']);
    expect(addressesWith({ RAFTMQ_NAMESRV_ADDR: '' })).toEqual([]);
  });

  test('flags win over environment, environment over file', () => {
    const sources = {
      flags: { queuesMax: '3' },
      environment: {
        RAFTMQ_QUEUES_MAX: '4',
        RAFTMQ_FLUSH_INTERVAL_MS: '2s',
        NAMESRV_ADDR: 'a:1; b:2',
      },
      file: readConfigFile(
        file(
          '{"queuesMax": 5, "flushIntervalMs": 7, "segmentSizeBytes": "2MiB", "autoCreate": true, "namesrvAddr": ["x:1"]}',
        ),
      ),
    };
    expect(loadConfig(table, sources)).toMatchObject({
      queuesMax: 3,
      flushIntervalMs: 2000,
      segmentSizeBytes: 2 * 1024 * 1024,
      autoCreate: true,
      namesrvAddr: ['a:1', 'b:2'],
    });
  });

  test.each([
    [
      { flags: { queueMax: '3' } },
      'unknown setting "queueMax" in flags; did you mean "queuesMax"?',
    ],
    [
      { flags: { queuesMax: '0' } },
      'setting "queuesMax" (from flag) is "0": must be between 1 and 100',
    ],
    [{ flags: { queuesMax: '3 apples' } }, 'must be a number'],
    [{ flags: { segmentSizeBytes: '1 TiB' } }, 'KiB, MiB, GiB'],
    [{ flags: { mode: 'fast' } }, 'must be one of SAFE, FAST'],
    [{ flags: { autoCreate: 'yes' } }, 'must be true or false'],
    [{ flags: { group: 'A B' } }, 'must match'],
    [{ environment: { RAFTMQ_MODE: 'x' } }, '(from RAFTMQ_MODE)'],
  ])('refuses %j', (sources, message) => {
    expect(() => loadConfig(table, sources)).toThrow(
      expect.objectContaining({
        code: 'CONFIG_INVALID',
        message: expect.stringContaining(message),
      }),
    );
  });

  test.each([['{"a"'], ['[1]'], ['{"modes": 1}']])('refuses the file %s', (content) => {
    const path = file(content);
    expect(() => loadConfig(table, { file: readConfigFile(path) })).toThrow(
      expect.objectContaining({ code: 'CONFIG_INVALID', message: expect.stringContaining(path) }),
    );
  });

  test('a missing file is named', () => {
    expect(() => loadConfig(table, { file: readConfigFile('/nonexistent/x.json') })).toThrow(
      '/nonexistent/x.json',
    );
  });
});

describe('configuration files', () => {
  const wide = { ...table, label: text({ default: '', doc: 'label' }) };
  const load = (content: string) => loadConfig(wide, { file: readConfigFile(file(content)) });

  test('YAML may have comments, units and lists', () => {
    const yaml =
      '# Test\nflushIntervalMs: 2s # slow\nautoCreate: true\nnamesrvAddr:\n  - a:1\n  - b:2\n';
    expect(load(yaml)).toMatchObject({
      flushIntervalMs: 2000,
      autoCreate: true,
      namesrvAddr: ['a:1', 'b:2'],
    });
    expect(load('# Nothing is set.\n')).toEqual(loadConfig(wide, {}));
  });

  test('JSON may have tabs and exponents', () => {
    expect(load('{\n\t"flushIntervalMs":1e3,\n\t"label":"a\\tb"\n}')).toMatchObject({
      flushIntervalMs: 1000,
      label: 'a\tb',
    });
  });

  test.each(['007', '1.10', '0x1F', '1e3', 'no', 'True', '12345678901234567890'])(
    'the text %s stays as written',
    (value) => expect(load(`label: ${value}`).label).toBe(value),
  );

  test.each([
    ['mode: FAST\nmodes: FAST', /unknown setting "modes" in file \S+:2; did you mean "mode"/],
    ['mode: FAST\nmode: SAFE', /:2: Map keys must be unique/],
    ['\nautoCreate: yes', /:2\) is "yes": must be true or false/],
    ['queuesMax: 0x10', /:1\) is "0x10": must be a number/],
    ['queuesMax: [3]', /:1\) is "3": must be a single value/],
    ['mode: FAST\nlabel:', /:2: "label" has no value/],
    ['{"label": null}', /:1: "label" has no value/],
    ['label:\n  a: b', /:1: "label" must be a value or a list/],
    ['label: *missing', /:1: "label" must be a value or a list/],
    ['label: !secret x', /:1: Unresolved tag/],
    ['mode: FAST\n---\nmode: SAFE', /:2: expected one document/],
    ['mode=FAST', /:1: expected a mapping/],
    ['mode: FAST\nlabel: "x', /:2: Missing closing/],
  ])('%j is rejected with its line number', (content, message) => {
    expect(() => load(content)).toThrow(message);
  });
});

test('environment names', () => {
  expect(environmentName('flushIntervalMs')).toBe('RAFTMQ_FLUSH_INTERVAL_MS');
});
