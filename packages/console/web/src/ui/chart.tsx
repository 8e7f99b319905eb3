import { ActionIcon, Tooltip, useComputedColorScheme } from '@mantine/core';
import { useElementSize } from '@mantine/hooks';
import { useEffect, useRef, useState, type ReactNode } from 'react';
import UPlot from 'uplot';
import { format, type Measure } from './format.js';
import { Icon } from './icon.js';
import { Panel } from './layout.js';
import { DataTable } from './table.js';
import { common } from './texts.js';

/** A canvas cannot use CSS variables. The series colors differ for color-blind readers too. */
const COLORS = {
  light: { text: '#566173', grid: '#e9ecf1', teal: '#0d9488', indigo: '#6366f1', amber: '#d97706' },
  dark: { text: '#9aa6b8', grid: '#232c3a', teal: '#2dd4bf', indigo: '#a5b4fc', amber: '#fbbf24' },
};
const SERIES_COLORS = ['teal', 'indigo', 'amber'] as const;
const HEIGHT_PX = 190;

interface Series<Point> {
  readonly label: string;
  readonly value: (point: Point) => Measure;
  readonly color?: (typeof SERIES_COLORS)[number];
}

interface ChartProps<Point> {
  title: string;
  /** Oldest first; undefined while loading. Unknown values leave a gap. */
  points: readonly Point[] | undefined;
  series: readonly Series<Point>[];
  format: (value: Measure) => string;
  /** For the axis, if `format` is not a plain number. */
  formatAxis?: (value: Measure) => string;
  /** Shown instead of the chart while there are no points. */
  placeholder?: string | undefined;
}

/** A panel with values over time. The legend shows the latest values, or those under the cursor. */
export function TimeChart<Point extends { readonly timeMs: number }>(
  props: ChartProps<Point>,
): ReactNode {
  const { title, points = [], series } = props;
  const [isTable, setTable] = useState(false);
  const [cursor, setCursor] = useState<number | null>(null);
  const palette = COLORS[useComputedColorScheme()];
  const colors = series.map(({ color }, i) => palette[color ?? SERIES_COLORS[i % 3]!]);
  const shown = points[cursor ?? points.length - 1];
  const toggle = common(isTable ? 'showChart' : 'showTable');
  const actions = (
    <>
      {cursor !== null && <span className="legend measure">{format.clock(shown?.timeMs)}</span>}
      {series.map(({ label, value }, i) => (
        <span key={label} className="legend">
          <i style={{ background: colors[i] }} />
          {label} <b className="measure">{props.format(shown && value(shown))}</b>
        </span>
      ))}
      <Tooltip label={toggle}>
        <ActionIcon
          variant="subtle"
          color="gray"
          aria-label={toggle}
          onClick={() => setTable(!isTable)}
        >
          <Icon name={isTable ? 'chart' : 'table'} />
        </ActionIcon>
      </Tooltip>
    </>
  );
  return (
    <Panel title={title} actions={actions}>
      <div className="chart" style={{ height: HEIGHT_PX }} data-table={isTable || undefined}>
        {isTable ? (
          <DataTable
            label={title}
            rows={points.toReversed()}
            rowId={({ timeMs }) => String(timeMs)}
            columns={[
              { id: 'time', header: common('time'), cell: ({ timeMs }) => format.time(timeMs) },
              ...series.map(({ label, value }) => ({
                id: label,
                header: label,
                numeric: true,
                cell: (point: Point) => props.format(value(point)),
              })),
            ]}
          />
        ) : points.length < 2 ? (
          <div className="chart-placeholder">{props.placeholder ?? common('collecting')}</div>
        ) : (
          <Plot
            title={title}
            data={[
              points.map(({ timeMs }) => timeMs),
              ...series.map(({ value }) => points.map((point) => value(point) ?? null)),
            ]}
            colors={colors}
            palette={palette}
            formatAxis={props.formatAxis ?? format.compact}
            onCursor={setCursor}
          />
        )}
      </div>
    </Panel>
  );
}

function Plot(props: {
  title: string;
  data: UPlot.AlignedData;
  colors: readonly string[];
  palette: { text: string; grid: string };
  formatAxis: (value: Measure) => string;
  onCursor: (index: number | null) => void;
}): ReactNode {
  const { data, colors, palette } = props;
  const { ref, width } = useElementSize<HTMLDivElement>();
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot>(null);
  useEffect(() => {
    if (width === 0) return undefined;
    const axis = {
      stroke: palette.text,
      font: '11px system-ui, sans-serif',
      ticks: { show: false },
    };
    const options: UPlot.Options = {
      width,
      height: HEIGHT_PX,
      ms: 1,
      padding: [8, 24, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      scales: { y: { range: (_, _min, max) => [0, Math.max(1, max * 1.15)] } },
      axes: [
        {
          ...axis,
          size: 26,
          space: 64,
          grid: { show: false },
          values: (_, times, _axis, _space, stepMs) =>
            times.map((ms) => format.clock(ms).slice(0, stepMs < 60_000 ? 8 : 5)),
        },
        {
          ...axis,
          size: 52,
          space: 36,
          grid: { stroke: palette.grid, width: 1 },
          values: (_, values) => values.map(props.formatAxis),
        },
      ],
      series: [
        {},
        ...colors.map((stroke) => ({
          stroke,
          fill: `${stroke}1a`,
          width: 2,
          points: { show: false },
        })),
      ],
      hooks: { setCursor: [({ cursor }) => props.onCursor(cursor.idx ?? null)] },
    };
    const created = new UPlot(options, data, container.current!);
    plot.current = created;
    return () => {
      plot.current = null;
      created.destroy();
    };
  }, [width, palette, colors.join()]);
  useEffect(() => plot.current?.setData(data), [JSON.stringify(data)]);
  return (
    <div ref={ref} role="img" aria-label={props.title}>
      <div ref={container} />
    </div>
  );
}
