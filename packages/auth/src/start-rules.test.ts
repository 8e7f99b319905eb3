import { expect, test } from '@jest/globals';
import { loadConfig, text } from '@raftmq/base';
import { accessControlSettings, accessSettings } from './authorizer.js';
import { checkBrokerAccess, checkNamesrvAccess } from './start-rules.js';

type Flags = Record<string, string>;

const table = {
  ...accessSettings,
  ...accessControlSettings,
  host: text({ default: '0.0.0.0', doc: '' }),
};
const broker = (flags: Flags) => () => checkBrokerAccess(loadConfig(table, { flags }));
const namesrv = (flags: Flags) => () => checkNamesrvAccess(loadConfig(table, { flags }));
const SECRET = { clusterSecretFile: 'secret' };

test.each(['127.0.0.1', '127.8.9.1', '::1', 'localhost'])('on %s, nothing is required', (host) => {
  expect(broker({ host })).not.toThrow();
  expect(namesrv({ host })).not.toThrow();
});

test.each(['0.0.0.0', '::', '', '10.0.0.1', '127.example.com'])(
  'on "%s", a secret is required',
  (host) => {
    expect(broker({ host, allowAnonymous: 'true' })).toThrow('--cluster-secret-file');
    expect(namesrv({ host })).toThrow('--cluster-secret-file');
    expect(namesrv({ host, ...SECRET })).not.toThrow();
  },
);

test('beyond loopback, a broker enforces or allows anonymous clients; the error shows both', () => {
  for (const accessControl of ['off', 'audit']) {
    expect(broker({ ...SECRET, accessControl })).toThrow(
      /--access-control enforce.*--allow-anonymous/s,
    );
    expect(broker({ ...SECRET, accessControl, allowAnonymous: 'true' })).not.toThrow();
  }
  expect(broker({ ...SECRET, accessControl: 'enforce' })).not.toThrow();
});

test.each(['audit', 'enforce'])('%s needs brokers that clients cannot pose as', (accessControl) => {
  const flags = { host: '127.0.0.1', accessControl };
  expect(broker(flags)).toThrow('needs clusterSecretFile');
  expect(broker({ ...flags, ...SECRET, trustUnsignedBrokers: 'true' })).toThrow(
    'cannot be combined',
  );
});
