import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { type OptionTable, parseCommandLine, type ParsedOptions } from './command.js';
import {
  addressesOf,
  ADMIN_OPTIONS,
  disabledContextWarnings,
  securityOf,
  sideOf,
  TWO_CLUSTER_OPTIONS,
  withConnection,
} from './connection.js';
import { contextsPath, readContexts, writeContexts } from './contexts.js';
import { main } from './main.js';
import { MemoryOutput } from './testing.js';

type Environment = Record<string, string>;

const HOME = mkdtempSync(join(tmpdir(), 'raftmq-contexts-'));
const passwordFile = join(HOME, 'password');
const as = (accessKey: string, secretKey: string): object => ({ accessKey, secretKey });

beforeAll(() => {
  writeFileSync(passwordFile, 'from-file\n');
  const byName = new Map<string, Environment>([
    ['prod', { endpoints: 'prod:1', user: 'alice', password: 'saved', tls: 'true' }],
    ['routes', { namesrv: 'routes:1', user: 'bob' }],
  ]);
  writeContexts({ HOME }, { current: 'prod', byName });
});
afterAll(() => rmSync(HOME, { recursive: true }));

function parse(options: OptionTable, line: string, variables: Environment): ParsedOptions {
  const spec = { name: 'x', summary: '', example: '', options };
  const parsed = parseCommandLine(spec, line.split(' ').filter(Boolean), variables);
  if (parsed.kind !== 'run') throw new Error(parsed.text);
  return parsed.options;
}

function connection(line: string, environment: Environment): object {
  const variables = { HOME, ...environment };
  const options = withConnection(parse(ADMIN_OPTIONS, line, variables), variables);
  return { ...addressesOf(options), ...securityOf(options) };
}

describe('one cluster', () => {
  const USER = { RAFTMQ_USER: 'carol', RAFTMQ_PASSWORD: 'variable' };
  const ADMIN = { RAFTMQ_ADMIN_USER: 'admin', RAFTMQ_ADMIN_PASSWORD: 'first' };

  test.each<[string, Environment, object]>([
    ['', {}, { endpoints: 'prod:1', credentials: as('alice', 'saved'), tls: { verify: true } }],
    ['--endpoints other:1', {}, { endpoints: 'other:1', credentials: null, tls: null }],
    ['', { NAMESRV_ADDR: 'other:1' }, { namesrv: 'other:1', credentials: null, tls: null }],
    ['--context prod', { RAFTMQ_ENDPOINTS: 'other:1', ...USER }, { endpoints: 'prod:1' }],
    ['--context prod', USER, { credentials: as('alice', 'saved') }],
    ['--context prod --namesrv n:1', {}, { namesrv: 'n:1', credentials: as('alice', 'saved') }],
    ['--user dave', USER, { endpoints: 'prod:1', credentials: as('dave', 'variable') }],
    ['', { RAFTMQ_CONTEXT: 'routes', ...USER }, { credentials: as('bob', 'variable') }],
    ['--endpoints b:1', USER, { credentials: as('carol', 'variable') }],
    [
      `--endpoints b:1 --password-file ${passwordFile}`,
      USER,
      { credentials: as('carol', 'from-file') },
    ],
    ['--endpoints b:1', ADMIN, { credentials: as('admin', 'first') }],
    ['--endpoints b:1', { ...ADMIN, ...USER }, { credentials: as('carol', 'variable') }],
  ])('"%s" with %j', (line, environment, expected) => {
    expect(connection(line, environment)).toMatchObject(expected);
  });

  test.each([
    ['--context nothing', 'there is no context "nothing"; the contexts are prod, routes'],
    ['--user dave', 'the user dave has no password'],
    [`--endpoints b:1 --password-file ${passwordFile}`, 'needs a user'],
    [`--user dave --password-file ${HOME}/missing`, 'cannot read the password file'],
  ])('"%s" is refused', (line, error) => expect(() => connection(line, {})).toThrow(error));
});

test('each of two clusters has its own credentials', () => {
  const table = { from: { value: 'A', doc: '' }, to: { value: 'A', doc: '' } };
  const sides = (line: string, environment: Environment): object[] => {
    const variables = { HOME, ...environment };
    const options = parse({ ...table, ...TWO_CLUSTER_OPTIONS }, line, variables);
    return (['from', 'to'] as const).map((side) =>
      sideOf({ options, variables }, side, 'endpoints'),
    );
  };
  const both = { RAFTMQ_USER: 'carol', RAFTMQ_PASSWORD: 'variable' };
  expect(sides('--from-context prod --to b:1', both)).toEqual([
    { endpoints: 'prod:1', credentials: as('alice', 'saved'), tls: { verify: true } },
    { endpoints: 'b:1', credentials: as('carol', 'variable'), tls: null },
  ]);
  expect(sides('--from a:1 --to b:1 --to-user dave', { RAFTMQ_TO_PASSWORD: 'to' })).toEqual([
    { endpoints: 'a:1', credentials: null, tls: null },
    { endpoints: 'b:1', credentials: as('dave', 'to'), tls: null },
  ]);
  expect(() => sides('--from a:1 --to b:1 --to-user dave', both)).toThrow('RAFTMQ_TO_PASSWORD');
  expect(() => sides('--from-context routes --to b:1', both)).toThrow('has no --endpoints');
});

test.each([
  ['context use prod', true],
  ['topic list --user dave', true],
  ['topic list --user dave --context prod', false],
  ['topic list --user dave --namesrv n:1', false],
])('"%s" warns that NAMESRV_ADDR disables the current context: %s', async (line, warns) => {
  const output = new MemoryOutput();
  const variables = { HOME, NAMESRV_ADDR: 'other:1' };
  await main(line.split(' '), { variables, output, signal: new AbortController().signal });
  expect(output.noteLines.join().includes('prod is not used while NAMESRV_ADDR is set')).toBe(
    warns,
  );
});

test('a malformed file is only a warning if NAMESRV_ADDR names the cluster', () => {
  const variables = { HOME: join(HOME, 'malformed'), NAMESRV_ADDR: 'other:1' };
  writeContexts(variables, { current: null, byName: new Map() });
  writeFileSync(contextsPath(variables)!, '{');
  expect(disabledContextWarnings(variables)).toEqual([expect.stringContaining('is malformed')]);
});

test('the commands edit the file and never print a password', async () => {
  const output = new MemoryOutput();
  const variables = { HOME, RAFTMQ_ENDPOINTS: 'not-saved:1' };
  const run = (line: string): Promise<number> =>
    main(`context ${line}`.split(' '), { variables, output, signal: new AbortController().signal });
  expect(await run(`set test --namesrv n:1 --user eve --password-file ${passwordFile}`)).toBe(0);
  expect(await run('use test')).toBe(0);
  expect(connection('', {})).toMatchObject({ namesrv: 'n:1', credentials: as('eve', 'from-file') });
  expect([await run('list'), await run('list --json')]).toEqual([0, 0]);
  expect(output.dataLines.join('\n')).toMatch(/\* +test +n:1 +eve +no/);
  expect(output.dataLines.join('\n')).not.toMatch(/"saved"|from-file|not-saved/);
  expect([await run('use nothing'), await run('set empty'), await run('delete test')]).toEqual([
    2, 2, 0,
  ]);
  expect(readContexts(variables).current).toBeNull();

  const path = contextsPath(variables)!;
  writeFileSync(path, readFileSync(path, 'utf8').replace('"saved"', 'saved'));
  expect(() => readContexts(variables)).toThrow(
    /^[^\n"]+ is malformed; correct or delete the file$/,
  );
});

test('only its owner can read the file', () => {
  const variables = { HOME: join(HOME, 'private') };
  writeContexts(variables, { current: null, byName: new Map() });
  expect(statSync(contextsPath(variables)!).mode & 0o077).toBe(0);
});
