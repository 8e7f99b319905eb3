/* The limits of a cell, which is one client in one event, and the rule that fails an event. Pure. */
import { type Client } from './client.js';
import { PAUSE_MS_MAX, type ClusterEvent } from './event.js';
import { type Exemption } from './exemptions.js';
import { type Figures } from './ledger.js';

/** A missed pause is measured this many more times, because one sample also measures the machine. */
export const REPETITIONS = 3;
/** The event fails if this many of them miss. */
export const FAILING_REPETITIONS = 2;

/** What one run of an event has measured. */
export interface Sample {
  /** The machine's load average over the last minute of the event. */
  readonly load: number;
  /** By the name of the client. */
  readonly figures: Readonly<Record<string, Figures>>;
}

export interface Verdict {
  /** One text for each limit that the cell misses. */
  readonly misses: readonly string[];
  /** The misses other than pauses, which a busy machine cannot explain. */
  readonly violations: readonly string[];
  /** The exemptions without which it would miss another. */
  readonly exemptions: readonly Exemption[];
}

/** Rounds up, so that a pause above a limit never looks like the limit. */
export const seconds = (ms: number): string => `${(Math.ceil(ms / 100) / 10).toFixed(1)} s`;

export function judge(
  client: Pick<Client, 'selectsQueues' | 'exemptions'>,
  event: Pick<ClusterEvent, 'name' | 'kind' | 'changesQueues'>,
  { acknowledged, lost, reordered, misplaced, pausesMs, lateMessages }: Figures,
): Verdict {
  const misses: string[] = [];
  const exemptions = new Set<Exemption>();
  if (acknowledged === 0) misses.push('no send succeeded');
  if (lost > 0) misses.push(`${lost} lost`);
  if (reordered > 0 && !(client.selectsQueues && event.changesQueues))
    misses.push(`${reordered} reordered`);
  if (misplaced > 0) misses.push(`${misplaced} stored on the drained broker group`);
  const violations = [...misses];
  for (const [role, ms] of Object.entries(pausesMs)) {
    if (ms <= PAUSE_MS_MAX[event.kind]) continue;
    const exemption = client.exemptions?.find(
      ({ events, roles, pauseMsMax, messagesMax = Infinity }) =>
        events.includes(event.name) &&
        roles.test(role) &&
        ms <= pauseMsMax &&
        (lateMessages[role] ?? 0) <= messagesMax,
    );
    if (exemption === undefined) misses.push(`${role} ${seconds(ms)}`);
    else exemptions.add(exemption);
  }
  return { misses, violations, exemptions: [...exemptions] };
}

export const longestPauseMs = ({ pausesMs }: Figures): number =>
  Math.max(0, ...Object.values(pausesMs));

/**
 * Decides whether an event fails. A violation fails it at once, also in a repetition. A client that
 * has only missed a pause is measured {@link REPETITIONS} more times.
 *
 * @param repeat runs the event with one client alone; `repetition` counts from 1
 * @returns why the event fails, or undefined. Nothing is repeated after the first failure.
 */
export function decide<C extends Pick<Client, 'name' | 'selectsQueues' | 'exemptions'>>(
  event: Parameters<typeof judge>[1],
  clients: readonly C[],
  figures: Sample['figures'],
  repeat: (client: C, repetition: number) => Figures,
): string | undefined {
  const cells = clients.map((client) => ({
    client,
    ...judge(client, event, figures[client.name]!),
  }));
  const violated = cells.find(({ violations }) => violations.length > 0);
  if (violated !== undefined) return `${violated.client.name}: ${violated.violations.join(', ')}`;
  for (const { client } of cells.filter(({ misses }) => misses.length > 0)) {
    let missed = 0;
    for (let repetition = 1; repetition <= REPETITIONS; repetition++) {
      const { misses, violations } = judge(client, event, repeat(client, repetition));
      if (violations.length > 0) return `${client.name}: ${violations.join(', ')}`;
      missed += Number(misses.length > 0);
    }
    if (missed >= FAILING_REPETITIONS)
      return `${client.name} paused too long in ${missed} of ${REPETITIONS} repetitions`;
  }
  return undefined;
}
