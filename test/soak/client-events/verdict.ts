/* The limits of a cell, which is one client in one event. Pure. */
import { type Client } from './client.js';
import { PAUSE_MS_MAX, type ClusterEvent } from './event.js';
import { type Exemption } from './exemptions.js';
import { type Figures } from './ledger.js';

export interface Verdict {
  /** One text for each limit that the cell misses. */
  readonly misses: readonly string[];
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
  return { misses, exemptions: [...exemptions] };
}

export const longestPauseMs = ({ pausesMs }: Figures): number =>
  Math.max(0, ...Object.values(pausesMs));
