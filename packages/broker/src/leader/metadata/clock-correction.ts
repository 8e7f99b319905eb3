import { type Clock } from '@raftmq/base';
import { type GroupClock } from '@raftmq/raft';
import { CLOCK_CORRECTION_KIND } from '../../state/tables/clock-corrections.js';
import { type Tables } from '../../state/tables/tables.js';
import { type ClusterMetadata } from './cluster-metadata.js';
import { type GroupFormat } from './group-format.js';

const FORMAT_VERSION = 11;
/** Group time makes up for a smaller difference by itself, within 17 minutes. */
const STEP_MIN_MS = 1_000;

interface CorrectedGroup {
  readonly cluster: Pick<ClusterMetadata, 'put' | 'table'>;
  readonly format: Pick<GroupFormat, 'require'>;
}

/**
 * On the leader: makes the times that users see continue from `wallMs` (ADR 0104).
 * @returns by how much they have moved; 0 if they were right
 * @throws MqError PRECONDITION_FAILED before format version 11
 */
export async function correctClock(
  { cluster, format }: CorrectedGroup,
  groupClock: Pick<Clock, 'wallMs'>,
  wallMs: number,
): Promise<number> {
  const { clockCorrections, brokerGroup } = cluster.table;
  const groupMs = groupClock.wallMs();
  const stepMs = wallMs - clockCorrections.toWallMs(groupMs);
  if (Math.abs(stepMs) < STEP_MIN_MS) return 0;
  format.require(FORMAT_VERSION, 'correct the clock');
  const value = clockCorrections.with({ groupMs, wallMs }).encode();
  await cluster.put(`${CLOCK_CORRECTION_KIND}/${brokerGroup}`, value);
  return stepMs;
}

/** Tells the group clock of the corrections. Call it once, before the replica takes part in Raft. */
export function followClockCorrections({ metadata }: Tables, clock: GroupClock): void {
  clock.startWithOffset(metadata.clockCorrections.offsetMs);
  metadata.watchKind(CLOCK_CORRECTION_KIND, () => {
    clock.offsetMs = metadata.clockCorrections.offsetMs;
  });
}
