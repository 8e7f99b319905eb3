import type { Diagnosis } from '@raftmq/client';
import { useLocation } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { AppLink, Verdict } from '../ui/index.js';
import { describeFinding, findingLink } from './findings.js';
import { t } from './texts.js';

const TONES = { well: 'good', attention: 'warn', failing: 'bad' } as const;

/** The verdict of `raftmq doctor`, with each finding and notice, and its remedy. */
export function Health({
  health,
  children,
}: {
  children?: ReactNode;
  health: Pick<Diagnosis, 'verdict' | 'findings' | 'notices' | 'replicas'>;
}): ReactNode {
  const path = useLocation({ select: ({ pathname }) => pathname });
  return (
    <Verdict tone={TONES[health.verdict]} title={t(health.verdict)}>
      {health.findings.length === 0 && t('wellDetail', { count: health.replicas })}
      {[...health.findings, ...health.notices].map((finding, i) => {
        const { problem, remedy } = describeFinding(finding);
        const link = findingLink(finding);
        const replicas =
          finding.nodeIds.length > 0 && t('replicas', { ids: finding.nodeIds.join(', ') });
        return (
          <div key={i}>
            <b>{[finding.brokerGroup, replicas].filter(Boolean).join(' · ')}:</b> {problem}
            <div className="description">
              {remedy} {link.to !== path && <AppLink link={link}>{t('examine')}</AppLink>}
            </div>
          </div>
        );
      })}
      {children}
    </Verdict>
  );
}
