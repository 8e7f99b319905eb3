import { expect, test } from '@jest/globals';
import { accessSettings } from '@raftmq/auth';
import { defaultsOf, silentLogger } from '@raftmq/base';
import { type MetadataTable } from '../state/tables/metadata-table.js';
import { LIVE_SETTINGS, LiveSettings } from './live-settings.js';
import { brokerSettings } from './settings.js';

function follow(records: Map<string, Buffer>) {
  const live = new LiveSettings(defaultsOf(brokerSettings), silentLogger);
  let notify: (name: string) => void = () => undefined;
  const table = {
    get: (kind: string, name: string) => records.get(`${kind}/${name}`)?.toString() ?? null,
    watchKind: (_: string, changed: typeof notify) => void (notify = changed),
  };
  live.follow(table as unknown as MetadataTable);
  return { live, notify };
}

test('a setting is read from its record at startup and when it changes', () => {
  const name = 'maxTopics';
  const key = `setting/${name}`;
  const initial = brokerSettings[name].default;
  const records = new Map([[key, Buffer.from(String(initial - 1))]]);
  const { live, notify } = follow(records);
  expect(live.current[name]).toBe(initial - 1);
  expect([...live.list()]).toContainEqual(expect.objectContaining({ name, source: 'cluster' }));
  records.delete(key);
  notify(name);
  expect(live.current[name]).toBe(initial);
});

test('every live setting is stored under its name', () => {
  const { live } = follow(new Map());
  for (const name of LIVE_SETTINGS) expect(live.recordOf(name, '')[0]).toBe(`setting/${name}`);
});

test('no setting of access control, and no path or address, can be changed at run time', () => {
  const { live } = follow(new Map());
  const access = /secret|sign|trust|tls|auth|acl|user|password|anonymous|audit/i;
  const location = /(file|dir|host|port|addr|address|peers)$/i;
  const names = Object.keys(brokerSettings).filter(
    (name) => name in accessSettings || access.test(name) || location.test(name),
  );
  expect(names).toEqual(expect.arrayContaining(['clusterSecretFile', 'tlsKeyFile', 'dataDir']));
  expect(LIVE_SETTINGS.filter((name) => names.includes(name))).toEqual([]);
  for (const name of names) expect(() => live.recordOf(name, 'true')).toThrow(name);
});
