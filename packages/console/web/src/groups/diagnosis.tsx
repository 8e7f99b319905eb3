/* A consumer group's diagnosis in the current language. */
import type { ReactNode } from 'react';
import { format, Status, type Response, type Tone } from '../ui/index.js';
import { diagnosisTexts } from './texts.js';

export type GroupSummary = Response<'GET /groups'>['groups'][number];
export type GroupDetail = Response<'GET /groups/:group'>;
export type Diagnosis = GroupSummary['diagnosis'];

export function diagnosisTone({ code, severity }: Diagnosis): Tone {
  if (severity === 'ok') return code === 'healthy' ? 'good' : 'neutral';
  return severity === 'error' ? 'bad' : 'warn';
}

/** The cause in one sentence. */
export function diagnosisText({ code, params }: Diagnosis): string {
  const values = Object.entries(params).map(([name, value]) => {
    if (typeof value !== 'number' || name === 'queueId') return [name, value] as const;
    if (name.endsWith('Ms')) return [name, format.duration(value)] as const;
    return [name, name.endsWith('Rate') ? format.rate(value) : format.count(value)] as const;
  });
  const count = Number(params['count'] ?? params['retrying'] ?? params['lag'] ?? 0);
  const period = diagnosisTexts(params['minutes'] === 1 ? 'minute' : 'hour');
  return diagnosisTexts(`${code}-text`, { ...Object.fromEntries(values), count, period });
}

/** What to do; empty if there is nothing to do. */
export function remedyText({ code, remedy, params }: Diagnosis): string {
  const key = `${code}-remedy`;
  if (remedy === '' || !diagnosisTexts.has(key)) return '';
  const tags = params['tags'] ? `${diagnosisTexts('tags', params)} ` : '';
  return tags + diagnosisTexts(key, params);
}

export function DiagnosisBadge({ diagnosis }: { diagnosis: Diagnosis }): ReactNode {
  return (
    <span title={diagnosisText(diagnosis)}>
      <Status tone={diagnosisTone(diagnosis)}>{diagnosisTexts(diagnosis.code)}</Status>
    </span>
  );
}
