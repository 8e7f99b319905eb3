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

test('the default timers', () => {
  expect(raftCoreConfig()).toMatchObject({
    minElectionTimeoutMs: 1000,
    maxElectionTimeoutMs: 2000,
    minFirstElectionTimeoutMs: 150,
    maxFirstElectionTimeoutMs: 450,
    startWindowMs: 3000,
    maxPeerLostJitterMs: 50,
    minPreVoteRetryMs: 50,
    maxPreVoteRetryMs: 100,
    preVoteRetryWindowMs: 1500,
  });
});

test('a longer election timeout does not slow down heartbeats or fast elections', () => {
  expect(raftCoreConfig({ electionTimeoutMs: 10_000 })).toEqual({
    ...raftCoreConfig(),
    electionTimeoutMs: 10_000,
    minElectionTimeoutMs: 10_000,
    maxElectionTimeoutMs: 20_000,
    leaseMs: 9000,
  });
});

test.each([100, 333, 999.5, 60_000])('the timers for %d ms are consistent', (electionTimeoutMs) => {
  expect(() => checkRaftCoreConfig(raftCoreConfig({ electionTimeoutMs }))).not.toThrow();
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
