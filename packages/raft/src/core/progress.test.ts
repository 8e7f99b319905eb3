import { beforeEach, describe, expect, test } from '@jest/globals';
import { Progress } from './progress.js';

const limits = {
  minElectionTimeoutMs: 1_000,
  maxReplicationDelayMs: 0,
  maxInflightAppends: 3,
  maxInflightBytes: 100,
  minInflightBytes: 1000,
  leaseMs: 900,
};
let progress: Progress;

beforeEach(() => {
  progress = new Progress(2, 11, 500, limits);
});

/** From the first probe at 11 to sending ahead, with 10 known to be durable there. */
function replicating(): void {
  progress.sent(10, 0);
  progress.accepted(10, 1);
  expect(progress.state).toBe('replicate');
}

describe('probe', () => {
  test('sends one request at a time, without advancing', () => {
    expect(progress.hasCapacity).toBe(true);
    progress.sent(12, 50);
    expect(progress.hasCapacity).toBe(false);
    expect(progress.nextIndex).toBe(11);
    expect(progress.inflightBytes).toBe(0);
    expect(() => progress.sent(12, 50)).toThrow('window has capacity');
  });

  test('a refusal lowers the next index and allows another probe', () => {
    progress.sent(10, 0);
    progress.rejected(10, 7);
    expect(progress.nextIndex).toBe(7);
    expect(progress.hasCapacity).toBe(true);
  });

  test('ignores stale refusals: of another probe, or of entries that are durable at the follower', () => {
    expect(progress.isStaleRejection(9)).toBe(true);
    expect(progress.isStaleRejection(10)).toBe(false);
    expect(() => progress.rejected(9, 3)).toThrow('late refusal');
    progress.accepted(10, 1);
    progress.connectionLost();
    expect(progress.nextIndex).toBe(11);
    expect(progress.isStaleRejection(10)).toBe(true);
  });

  test('never probes above the refused index, whatever the hint', () => {
    progress.rejected(10, 99);
    expect(progress.nextIndex).toBe(10);
  });

  test('a success starts pipelining from the probed index', () => {
    progress.sent(10, 0);
    expect(progress.accepted(4, 1)).toBe(true);
    expect(progress.state).toBe('replicate');
    expect(progress.matchIndex).toBe(4);
    expect(progress.nextIndex).toBe(11);
  });
});

describe('replicate', () => {
  beforeEach(replicating);

  test('advances with each request up to the in-flight limit', () => {
    progress.sent(11, 1);
    progress.sent(12, 1);
    progress.sent(15, 1);
    expect(progress.nextIndex).toBe(16);
    expect(progress.hasCapacity).toBe(false);
    progress.accepted(12, 1);
    expect(progress.inflightAppends).toBe(1);
    expect(progress.inflightBytes).toBe(1);
    expect(progress.hasCapacity).toBe(true);
  });

  test('stops at the byte limit, which the last request may exceed', () => {
    progress.sent(11, 99);
    expect(progress.hasCapacity).toBe(true);
    progress.sent(12, 500);
    expect(progress.inflightBytes).toBe(599);
    expect(progress.hasCapacity).toBe(false);
    progress.accepted(12, 1);
    expect(progress.inflightBytes).toBe(0);
  });

  test('the ring of requests wraps around', () => {
    for (let index = 11; index < 40; index += 2) {
      progress.sent(index, 10);
      progress.sent(index + 1, 20);
      expect(progress.inflightBytes).toBe(30);
      progress.accepted(index, 1);
      expect(progress.inflightBytes).toBe(20);
      progress.accepted(index + 1, 1);
      expect(progress.inflightAppends).toBe(0);
    }
  });

  test('a partial acknowledgment frees only complete requests', () => {
    progress.sent(15, 10);
    progress.accepted(13, 1);
    expect(progress.matchIndex).toBe(13);
    expect(progress.inflightAppends).toBe(1);
  });

  test('a late response does not move the match back', () => {
    progress.sent(12, 10);
    progress.accepted(12, 1);
    expect(progress.accepted(11, 1)).toBe(false);
    expect(progress.matchIndex).toBe(12);
  });

  test('a refusal empties the window and probes, never at or below the match', () => {
    progress.sent(11, 10);
    progress.sent(12, 10);
    expect(progress.isStaleRejection(10)).toBe(true);
    expect(progress.isStaleRejection(13)).toBe(true);
    progress.rejected(12, 3);
    expect(progress.state).toBe('probe');
    expect(progress.nextIndex).toBe(11);
    expect(progress.inflightAppends).toBe(0);
  });

  test('a lost connection restarts after the match index', () => {
    progress.sent(14, 10);
    progress.connectionLost();
    expect(progress.state).toBe('probe');
    expect(progress.nextIndex).toBe(11);
    expect(progress.hasCapacity).toBe(true);
  });

  test('a new connection forgets the match: the follower may be a new process', () => {
    progress.sent(14, 10);
    progress.reconnected(14);
    expect(progress.matchIndex).toBe(0);
    expect(progress.nextIndex).toBe(15);
    expect(progress.state).toBe('probe');
  });
});

describe('needs-install', () => {
  test('sends nothing until the follower has the compacted entries', () => {
    progress.needsInstall();
    expect(progress.hasCapacity).toBe(false);
    expect(progress.isStaleRejection(10)).toBe(true);
    progress.accepted(4, 6);
    expect(progress.state).toBe('needs-install');
    progress.connectionLost();
    expect(progress.state).toBe('needs-install');
    progress.accepted(5, 6);
    expect(progress.state).toBe('replicate');
    expect(progress.nextIndex).toBe(6);
  });
});

test('contact and read rounds only move forward', () => {
  expect(progress.contactMs).toBe(500);
  progress.responded(700, 3);
  progress.responded(600, 2);
  expect(progress.contactMs).toBe(700);
  expect(progress.readRound).toBe(3);
});
