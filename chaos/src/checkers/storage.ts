/* The additional rules of a run with `--small-disks`. */
import { BULK_BYTES, only, type Event } from '../history/events.js';
import { type Evidence } from './evidence.js';

const HOUR_MS = 3_600_000;
const FILLS_PER_HOUR_MIN = 10;
/** In a shorter run, disks and caches are still filling during the second quarter. */
const STEADY_RUN_MS_MIN = 20 * 60_000;
const GROWTH_MAX = 1.25;
/** These faults make a disk full, so refusals are correct until the leader sees free space again. */
const FULL_DISK_FAULTS = ['disk-nearly-full', 'disk-full'];
const FULL_DISK_LINGER_MS = 5_000;

/** The 90th percentile over all brokers, in the second and in the last quarter of the run. */
type Trend = readonly [early: number, late: number];

export interface StorageFigures {
  readonly diskBytes: number;
  /** The acknowledged bodies of the `bulk` workload, as a multiple of `diskBytes`. */
  readonly fills: number;
  readonly peakDiskPercent: number;
  /** The messages that the final read found in the dead-letter queue, and in the other topics. */
  readonly deadLetters: number;
  readonly backlog: number;
  readonly outages: number;
  /** Numbers of requests to the S3 server. */
  readonly uploads: number;
  readonly reads: number;
  readonly failures: number;
  readonly residentMiB: Trend;
  readonly openFiles: Trend;
  readonly isGrowthChecked: boolean;
}

/** Checks that no send was refused for disk space, and that no dead letter is missing. */
export function checkSmallDisks(evidence: Evidence, events: readonly Event[]): void {
  if (!events.some(({ op }) => op === 'usage')) return;
  const full = only(events, 'fault').filter(
    ({ kind, struck }) => struck && FULL_DISK_FAULTS.includes(kind),
  );
  const deadLetters = new Set(only(events, 'dead-letter').map(({ id }) => id));
  for (const { id, workload, outcome, code, error, fromMs, toMs } of only(events, 'send')) {
    if (workload === 'dead' && outcome === 'ok' && !deadLetters.has(id))
      evidence.find('lost', toMs, `${id} is missing in the dead-letter queue`);
    // gRPC reports a full disk with this code.
    if (code !== 'TOO_MANY_REQUESTS') continue;
    const isAllowed = full.some(
      (fault) => toMs > fault.fromMs && fromMs < fault.wholeMs + FULL_DISK_LINGER_MS,
    );
    evidence.find('refused', toMs, `${id}: ${error}`, isAllowed);
  }
}

/**
 * Checks that resource usage stayed flat, and that the run exercised the disks and S3.
 * @returns null for a run without small disks
 */
export function checkStorage(evidence: Evidence, events: readonly Event[]): StorageFigures | null {
  const [totals] = only(events, 'storage');
  if (totals === undefined) return null;
  const { diskBytes, uploads, reads, failures } = totals;
  const samples = only(events, 'usage');
  const startMs = samples[0]?.atMs ?? 0;
  const durationMs = (samples.at(-1)?.atMs ?? 0) - startMs;
  const isGrowthChecked = durationMs >= STEADY_RUN_MS_MIN;
  const trendOf = (key: 'residentMiB' | 'openFiles'): Trend => {
    const [early = 0, late = 0] = [1, 3].map((quarter) => {
      const values = samples
        .filter(({ atMs }) => Math.floor((4 * (atMs - startMs)) / (durationMs + 1)) === quarter)
        .map((sample) => sample[key]);
      return values.sort((a, b) => a - b)[Math.floor(0.9 * values.length)];
    });
    if (isGrowthChecked && late > early * GROWTH_MAX)
      evidence.find('grown', null, `${key} rose from ${early} to ${late}`);
    return [early, late];
  };
  const bulk = only(events, 'send').filter(
    (one) => one.workload === 'bulk' && one.outcome === 'ok',
  );
  const fills = (bulk.length * BULK_BYTES) / diskBytes;
  const fillsMin = (FILLS_PER_HOUR_MIN * durationMs) / HOUR_MS;
  if (fills < fillsMin)
    evidence.find(
      'stuck',
      null,
      `the run wrote ${fills.toFixed(1)} times the disk size instead of ${fillsMin.toFixed(1)}`,
    );
  const outages = only(events, 'outage').length;
  if (outages > 1 && Math.min(uploads, reads, failures) === 0)
    evidence.find('stuck', null, `S3 had ${uploads} uploads, ${reads} reads, ${failures} failures`);
  const countOf = (op: 'stored' | 'dead-letter'): number =>
    new Set(only(events, op).map(({ id }) => id)).size;
  return {
    diskBytes,
    fills,
    outages,
    uploads,
    reads,
    failures,
    isGrowthChecked,
    peakDiskPercent: samples.reduce((peak, one) => Math.max(peak, one.diskPercent), 0),
    deadLetters: countOf('dead-letter'),
    backlog: countOf('stored'),
    residentMiB: trendOf('residentMiB'),
    openFiles: trendOf('openFiles'),
  };
}
