import { describe, expect, test } from '@jest/globals';
import { checkRaftCoreConfig, raftCoreConfig, raftCoreSettings } from './config.js';

test('the defaults are within their own bounds and fit together', () => {
  const config = raftCoreConfig();
  for (const [name, entry] of Object.entries(raftCoreSettings)) {
    expect(entry.parse(String(entry.default))).toBe(config[name as keyof typeof config]);
  }
  checkRaftCoreConfig(config);
  expect(config.leaseMs).toBe(900);
  expect(config.heartbeatIntervalMs).toBe(200);
});

describe('settings that contradict each other are refused by name', () => {
  test.each([
    [{ minElectionTimeoutMs: 3000 }, 'minElectionTimeoutMs is 3000, above maxElectionTimeoutMs'],
    [{ minFirstElectionTimeoutMs: 500 }, 'minFirstElectionTimeoutMs'],
    [{ minPreVoteRetryMs: 101 }, 'minPreVoteRetryMs'],
    [{ maxAppendBytes: 2 ** 25 }, 'maxAppendBytes'],
    [{ leaseMs: 1000 }, 'leaseMs is 1000 and must be below minElectionTimeoutMs'],
    [{ heartbeatIntervalMs: 451 }, 'heartbeatIntervalMs is 451'],
  ])('%j', (changes, text) => {
    expect(() => checkRaftCoreConfig(raftCoreConfig(changes))).toThrow(text);
    expect(() => checkRaftCoreConfig(raftCoreConfig(changes))).toThrow(
      expect.objectContaining({ code: 'CONFIG_INVALID' }),
    );
  });
});
