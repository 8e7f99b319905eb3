import { expect, test } from '@jest/globals';
import { accessSettings } from '@raftmq/auth';
import { defaultsOf, silentLogger } from '@raftmq/base';
import { type MetadataTable } from '../state/tables/metadata-table.js';
import { LIVE_SETTINGS, LiveSettings } from './live-settings.js';
import { brokerSettings } from './settings.js';

/** The record keys that differ from the names of their settings. */
const STORED_KEYS = {
  maxAutoCreatedGroups: 'setting/autoCreateGroupsMax',
  maxOpenMessages: 'setting/openMessagesMax',
  maxPollers: 'setting/pollersMax',
  maxPollersPerQueue: 'setting/pollersPerQueueMax',
  maxLiteTopics: 'setting/liteTopicsMax',
  maxPendingTransactions: 'setting/transactionPendingMax',
  maxParkedTransactions: 'setting/transactionParkedMax',
  maxQueryMessages: 'setting/queryMessagesMax',
  maxQueryResponseBytes: 'setting/queryAnswerBytesMax',
  maxTraceScanBytes: 'setting/traceScanBytesMax',
  maxQueries: 'setting/queriesMax',
  maxTopics: 'setting/topicsMax',
};
const RENAMED = Object.entries(STORED_KEYS) as [keyof typeof STORED_KEYS, string][];
const nameIn = (key: string): string => key.slice('setting/'.length);

function follow(records: Map<string, Buffer>) {
  const live = new LiveSettings(defaultsOf(brokerSettings), silentLogger);
  let notify: (name: string) => void = () => undefined;
  const table: Pick<MetadataTable, 'value' | 'watchKind'> = {
    value: (key) => records.get(key) ?? null,
    watchKind: (_, changed) => void (notify = changed),
  };
  live.follow(table as MetadataTable);
  return { live, notify };
}

test.each(RENAMED)('%s is written as %s', (name, key) => {
  const { live } = follow(new Map());
  const text = String(brokerSettings[name].default - 1);
  expect(live.recordOf(name, text)).toEqual([key, Buffer.from(text)]);
  expect(() => live.recordOf(nameIn(key), text)).toThrow('no such setting');
  expect(live.recordOf(name, '')).toEqual([key, null]);
});

test.each(RENAMED)('%s is read from %s at startup and when it changes', (name, key) => {
  const initial = brokerSettings[name].default;
  const records = new Map([[key, Buffer.from(String(initial - 1))]]);
  const { live, notify } = follow(records);
  expect(live.current[name]).toBe(initial - 1);
  expect([...live.list()]).toContainEqual(expect.objectContaining({ name, source: 'cluster' }));
  records.delete(key);
  notify(nameIn(key));
  expect(live.current[name]).toBe(initial);
});

test('every other live setting is stored under its current name', () => {
  const { live } = follow(new Map());
  for (const name of LIVE_SETTINGS.filter((one) => !Object.hasOwn(STORED_KEYS, one)))
    expect(live.recordOf(name, '')[0]).toBe(`setting/${name}`);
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
