import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { silentLogger, systemClock, type Clock } from '@raftmq/base';
import { type HostRecord } from '@raftmq/broker-store';
import { CopyGuard, isSuspectedCopy } from './copy-guard.js';

const BEFORE: HostRecord = {
  cluster: 'DefaultCluster',
  directory: '/data#7',
  hostAddresses: ['10.0.0.1', '172.17.0.1'],
  namesrvAddr: ['ns1:9876', 'ns2:9876'],
  peers: [],
  floatingAddress: '',
};
const OTHER_NAMESERVERS = { namesrvAddr: ['ns3:9876'] };
const OTHER_HOST = { hostAddresses: ['10.0.0.2', '172.17.0.1'] };

test.each<[string, Partial<HostRecord>, boolean]>([
  ['a cloned machine with its own NameServer', { ...OTHER_HOST, ...OTHER_NAMESERVERS }, true],
  ['a cloned machine without NameServers', { ...OTHER_HOST, namesrvAddr: [] }, true],
  ['a copied directory with its own NameServer', { directory: '/b#8', ...OTHER_NAMESERVERS }, true],
  ['a pod with a new address', OTHER_HOST, false],
  ['a moved store', { directory: '/b#8' }, false],
  ['replaced NameServers', OTHER_NAMESERVERS, false],
  [
    'replaced NameServers, and a further address',
    { hostAddresses: [...BEFORE.hostAddresses, '10.1.0.1'], ...OTHER_NAMESERVERS },
    false,
  ],
  ['a pod that keeps one NameServer', { ...OTHER_HOST, namesrvAddr: ['ns3:1', 'ns2:9876'] }, false],
])('%s', (_, change, isCopy) => {
  const now = { ...BEFORE, ...change };
  expect(isSuspectedCopy(BEFORE, now, now.namesrvAddr)).toBe(isCopy);
});

test('a pod of a cluster without NameServers is no copy', () => {
  const before = { ...BEFORE, namesrvAddr: [] };
  expect(isSuspectedCopy(before, { ...before, ...OTHER_HOST }, [])).toBe(false);
});

test.each<[string[], string, boolean]>([
  [[], '', true],
  [[], 'ns1:9876', false],
  [['ns1:9876'], '', false],
  [['ns1:9876'], 'ns2:9876', false],
  [['ns1:9876'], 'ns2:9876;ns1:9876', true],
])('NameServers %j serve a suspected copy with "%s": %s', (namesrvAddr, namesrv, isServed) => {
  const guard = new CopyGuard({
    settings: { ...BEFORE, dataDir: 'data', namesrvAddr },
    addresses: { internal: { host: 'receiver', port: 1 } },
    clock: systemClock,
    logger: silentLogger,
  });
  const note = new URLSearchParams({ address: 'caller:1', namesrv }).toString();
  expect(guard.refusalOf(note, true) === null).toBe(isServed);
});

test('a copy does not take the floating address, also after a start without a leader', async () => {
  const root = mkdtempSync(join(tmpdir(), 'raftmq-copy-'));
  const open = async (name: string, namesrvAddr: string[]): Promise<CopyGuard> => {
    const dataDir = join(root, name);
    const guard = new CopyGuard({
      settings: { ...BEFORE, dataDir, namesrvAddr, floatingAddress: '192.0.2.100' },
      addresses: { internal: { host: name, port: 1 } },
      clock: systemClock,
      logger: silentLogger,
    });
    await guard.open(true);
    return guard;
  };
  try {
    mkdirSync(join(root, 'original'));
    const original = await open('original', ['ns1:9876']);
    original.confirm();
    await original.close();
    cpSync(join(root, 'original'), join(root, 'copy'), { recursive: true });
    await (await open('copy', ['ns1:9876'])).close();
    await expect(open('copy', ['ns2:9876'])).rejects.toThrow(
      /that cluster's floatingAddress.*disable keepalived/,
    );
  } finally {
    rmSync(root, { recursive: true });
  }
});

test.each([
  ['isolated for two days', false, 48, true],
  ['in place of its original for an hour', true, 1, true],
  ['in place of its original for a day', true, 24, false],
])(
  'a moved directory runs %s, and then gets other NameServers',
  async (_, serves, hours, isCopy) => {
    const root = mkdtempSync(join(tmpdir(), 'raftmq-copy-'));
    const settings = { ...BEFORE, dataDir: join(root, 'original') };
    let nowMs = 0;
    let fireTimer = (): void => undefined;
    const clock: Clock = {
      wallMs: () => nowMs,
      monotonicMs: () => nowMs,
      setTimer: (delayMs, fire) => {
        fireTimer = () => {
          nowMs += delayMs;
          fire();
        };
        return () => undefined;
      },
    };
    const open = async (): Promise<CopyGuard> => {
      const addresses = { internal: { host: 'broker', port: 1 } };
      const guard = new CopyGuard({
        settings,
        addresses,
        clock,
        logger: silentLogger,
      });
      await guard.open(true);
      guard.confirm();
      return guard;
    };
    try {
      mkdirSync(settings.dataDir);
      await (await open()).close();
      cpSync(settings.dataDir, join(root, 'copy'), { recursive: true });
      settings.dataDir = join(root, 'copy');
      const running = await open();
      running.start({
        serves: () => serves,
        restoredAddresses: () => [],
        listedAddresses: () => Promise.resolve([]),
      });
      for (; nowMs < hours * 3_600_000; await new Promise(setImmediate)) fireTimer();
      settings.namesrvAddr = OTHER_NAMESERVERS.namesrvAddr;
      expect(running.note !== '').toBe(isCopy);
      await running.close();
      const restarted = await open();
      await restarted.close();
      expect(restarted.note !== '').toBe(isCopy);
    } finally {
      rmSync(root, { recursive: true });
    }
  },
);
