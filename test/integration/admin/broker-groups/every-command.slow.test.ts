/*
 * Every command and HTTP route on two broker groups: with one endpoint, and with one broker group
 * down. Each gives the complete result, or names the missing broker group. A new command or route
 * needs a row in `rows.ts`.
 */
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { main } from '@raftmq/cli';
import { type AnyRoute, routes } from '@raftmq/console';
import { fetchMembership } from '@raftmq/protocol';
import { COMMANDS } from '../../../../packages/cli/src/commands/catalog.js';
import { call, startTestConsole } from '../../../harness/console-client.js';
import {
  type Cluster,
  credentialsOf,
  onCleanup,
  raftmqInProcess,
  startCluster,
} from '../../../harness/index.js';
import { COMMAND_ROWS, EXEMPT_COMMANDS, ROUTE_ROWS, shareOfBrokerA, type Row } from './rows.js';
import { NAMES, shareMetadata, startSeededCluster } from './seed.js';

const PASSWORD = credentialsOf('admin').secretKey;
/** Says that broker-b is unavailable, as opposed to unknown. */
const NAMES_MISSING =
  /broker-b.* (down|unavailable|not respond|no leader)|(waiting for|missing|no replica of) .*broker-b|broker-a in the old cluster and broker-a, broker-b/;
const SITUATIONS = [
  { title: 'one endpoint', via: 'endpoints', isDown: false },
  { title: 'one endpoint and broker-b down', via: 'endpoints', isDown: true },
  { title: 'a NameServer and broker-b down', via: 'namesrv', isDown: true },
] as const;

let cluster: Cluster;
let values: Record<string, string>;

// In Kubernetes, DNS lists the running brokers, and all have the same metrics port.
jest.mock('../../../../packages/cli/src/kubernetes/release.js', () => ({
  ...jest.requireActual<object>('../../../../packages/cli/src/kubernetes/release.js'),
  readReports: async () => {
    const reports = await Promise.all(
      cluster.brokers().map(({ ports }) => fetchMembership('127.0.0.1', ports.metrics)),
    );
    return new Map(reports.filter((one) => one !== null).map((one) => [one.brokerGroup, [one]]));
  },
}));

const expand = (request: string): string =>
  request.replace(/\$([A-Z_]+)/g, (_, name: string) => values[name]!);
const named = (rows: readonly Row[]) => rows.map((row) => [row[0], row] as const);

/** Runs a command as the administrator, and interrupts it when it prints `stopAt`. */
async function run(line: string, address: Record<string, string>, stopAt?: RegExp) {
  const interrupt = new AbortController();
  onCleanup(() => interrupt.abort());
  let stdout = '';
  let text = '';
  const note = (printed: string): void => {
    text += `${printed}\n`;
    if (stopAt?.test(printed)) interrupt.abort();
  };
  const data = (printed: string): void => {
    stdout += `${printed}\n`;
    note(printed);
  };
  const code = await main(expand(line).split(' '), {
    variables: { ...address, RAFTMQ_USER: 'admin', RAFTMQ_PASSWORD: PASSWORD },
    output: { data, note },
    signal: interrupt.signal,
  });
  return { code, stdout, text };
}

async function prepare(isDown: boolean): Promise<void> {
  cluster = await startSeededCluster();
  values = {
    BROKER: cluster.node().grpc,
    NAMESRV: cluster.nameserver.grpc,
    DIR: cluster.directory,
    SECRET: cluster.secretFile,
    PASSWORD,
    PASSWORD_FILE: cluster.adminPasswordFile,
    ONLY_JOBS: NAMES.flatMap((name) => (name === 'jobs' ? [] : ['--except', name])).join(' '),
  };
  if (!isDown) return;
  await cluster.node(0, 'broker-b').stop();
  const nameserver = cluster.remoting(cluster.nameserver);
  await cluster.eventually(
    'broker-b is not registered',
    async () => !(await nameserver.ok('GET_BROKER_CLUSTER_INFO')).body.includes('broker-b'),
  );
}

/** Stops broker-a, so that only broker-b can provide what the commands print. */
async function expectEffects(rows: readonly Row[]): Promise<void> {
  const second = cluster.node(0, 'broker-b');
  const wasDown = !second.isRunning;
  if (wasDown) await second.restart();
  await shareMetadata(cluster, 'broker-a');
  await cluster.node().stop();
  for (const [request, , down, { effect } = {}] of rows) {
    if (effect === undefined || (wasDown && down === 'fails')) continue;
    await cluster.eventually(`broker-b has the effect of "${request}"`, async () => {
      expect((await run(effect[0], { RAFTMQ_ENDPOINTS: second.grpc })).stdout).toMatch(effect[1]);
      return true;
    });
  }
}

test('every command has a row or an exemption', () => {
  const names = COMMANDS.map(({ name }) => name).sort();
  // The longest matching name sorts last.
  const tested = COMMAND_ROWS.map(([line]) =>
    names.findLast((name) => `${line} `.startsWith(`${name} `)),
  );
  expect([...new Set(tested), ...Object.keys(EXEMPT_COMMANDS)].sort()).toEqual(names);
});

test('every route and every dry run has a row', () => {
  const keys = Object.keys(routes).sort();
  // The router prefers a fixed segment to a parameter, and it sorts last.
  const tested = ROUTE_ROWS.map(([line]) => {
    const key = keys.findLast((one) => line.match(`^${one.replace(/:\w+/g, '[^/? ]+')}($|[ ?])`));
    return line.includes('?dryRun') ? `${key}?dryRun` : key;
  });
  const required = Object.entries<AnyRoute>(routes).flatMap(([key, { preview }]) =>
    preview ? [key, `${key}?dryRun`] : key,
  );
  expect([...new Set(tested)].sort()).toEqual(required.sort());
});

describe.each(SITUATIONS)('with $title', ({ via, isDown }) => {
  const address = (): string => (via === 'namesrv' ? cluster.nameserver : cluster.node()).grpc;

  describe('raftmq', () => {
    beforeAll(async () => {
      const [standby] = await Promise.all([startCluster({ groups: 2 }), prepare(isDown)]);
      values['STANDBY_BROKER'] = standby.node().grpc;
      values['STANDBY_NAMESRV'] = standby.nameserver.grpc;
    });

    // A command that takes only broker addresses would do the same in both situations.
    const rows = COMMAND_ROWS.filter(([line]) => via !== 'namesrv' || !line.includes('$BROKER'));

    test.each(named(rows))('%s', async (line, [, complete, down, options = {}]) => {
      const expected = isDown ? down : 'same';
      const stopAt = expected === 'waits' ? NAMES_MISSING : options.stopAt;
      const { code, stdout, text } = await run(
        line,
        { [`RAFTMQ_${via.toUpperCase()}`]: address() },
        stopAt,
      );
      if (expected === 'fails' || expected === 'partial' || expected === 'waits') {
        expect(text).toMatch(NAMES_MISSING);
        expect([1, 3]).toContain(code);
        if (expected !== 'partial') return;
        expect(stdout).not.toBe('');
        expect(text).toMatch(shareOfBrokerA(complete));
        return;
      }
      const pattern = typeof expected === 'string' ? complete : expected;
      expect({ code, text }).toEqual({
        code: options.status ?? 0,
        text: expect.stringMatching(pattern),
      });
      if (expected === 'deferred') expect(text).toMatch(NAMES_MISSING);
    });

    test('cluster list fails if no broker accepts the client', async () => {
      const { code, stdout } = await raftmqInProcess(['cluster', 'list', `--${via}`, address()]);
      expect([code, stdout.includes('broker-a')]).toEqual([1, via === 'namesrv']);
    });

    test('broker-b gets the changes to shared metadata', () => expectEffects(COMMAND_ROWS));
  });

  describe('the HTTP API', () => {
    const headers = { authorization: `Basic ${btoa(`admin:${PASSWORD}`)}` };
    let url: string;

    beforeAll(async () => {
      await prepare(isDown);
      const base = await startTestConsole(cluster, { cluster: { [via]: address() } });
      url = `${base}/api/v1`;
    });

    test.each(named(ROUTE_ROWS))('%s', async (line, [, complete, down, options = {}]) => {
      const expected = isDown ? down : 'same';
      const [method, path, body] = expand(line).split(' ');
      const { status, text, json } = await call(url, `${method} ${path}`, {
        headers,
        ...(body !== undefined && { body }),
      });
      values['RECEIPT'] = json.messages?.[0]?.receipt;
      const expectResponse = (code: number, pattern: RegExp): void =>
        expect({ status, text }).toEqual({ status: code, text: expect.stringMatching(pattern) });
      if (expected === 'fails') expectResponse(503, NAMES_MISSING);
      else if (expected === 'same') expectResponse(options.status ?? 200, complete);
      else if (typeof expected !== 'string') expectResponse(200, expected);
      else expectResponse(200, /"(missing|warnings)":\[[^\]]*broker-b/);
      if (expected === 'partial') expect(text).toMatch(shareOfBrokerA(complete));
      if (!isDown) expect(text).not.toMatch(/"(missing|warnings)":\[[^\]]/);
    });

    test('broker-b gets the changes to shared metadata', () => expectEffects(ROUTE_ROWS));
  });
});
