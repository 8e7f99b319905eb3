/* Rates and lag over time, from the samples that the brokers and the console keep in memory. */
import type { ReactNode } from 'react';
import { useApi, type Response } from './api.js';
import { TimeChart } from './chart.js';
import { format } from './format.js';
import { Columns } from './layout.js';
import { common } from './texts.js';

/** A topic or a consumer group; neither stands for the whole cluster. */
interface Subject {
  readonly topic?: string;
  readonly group?: string;
}

export type HistoryPoint = Response<'GET /history'>['points'][number];

const useHistoryQuery = (query: Subject) => useApi('GET /history', { query }, { refreshMs: 5_000 });

/** The samples, oldest first; undefined while they load. */
export const useHistory = (subject: Subject = {}): readonly HistoryPoint[] | undefined =>
  useHistoryQuery(subject).data?.points;

export function HistoryCharts(subject: Subject): ReactNode {
  const { data, error } = useHistoryQuery(subject);
  const shared = { points: data?.points, placeholder: error?.message };
  return (
    <Columns>
      <TimeChart
        {...shared}
        title={common('throughput')}
        format={format.rate}
        series={[
          { label: common('sent'), value: (point) => point.sentPerSecond },
          { label: common('consumed'), value: (point) => point.consumedPerSecond },
        ]}
      />
      <TimeChart
        {...shared}
        title={common('lagChart')}
        format={format.count}
        series={[{ label: common('lag'), value: (point) => point.lag, color: 'amber' }]}
      />
    </Columns>
  );
}
