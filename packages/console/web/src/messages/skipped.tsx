import type { SkippedBodies } from '@raftmq/client';
import type { ReactNode } from 'react';
import { Notice } from '../ui/index.js';
import { t } from './texts.js';

export const NONE_SKIPPED: SkippedBodies = { notJson: 0, tooLarge: 0, unreadable: 0 };

export const addSkipped = (a: SkippedBodies, b: SkippedBodies): SkippedBodies => ({
  notJson: a.notJson + b.notJson,
  tooLarge: a.tooLarge + b.tooLarge,
  unreadable: a.unreadable + b.unreadable,
});

/** The bodies that a body filter could not test. */
export function Skipped(counts: SkippedBodies): ReactNode {
  const reasons = (['tooLarge', 'unreadable', 'notJson'] as const).filter((one) => counts[one] > 0);
  if (reasons.length === 0) return null;
  return (
    <Notice tone={reasons[0] === 'notJson' ? 'info' : 'warn'}>
      {reasons.map((reason) => (
        <div key={reason}>{t(`skipped_${reason}`, { count: counts[reason] })}</div>
      ))}
    </Notice>
  );
}
