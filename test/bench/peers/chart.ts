import { type Results } from './results.js';
import { ROW_NAMES, ROWS, type Row } from './rows.js';

const LONGEST_BAR_PX = 410;
const ROW_HEIGHT_PX = 48;
const OURS = '#0f766e';
const THEIRS = '#cbd5e1';
const SLOWER = '#b45309';

const TEXTS = {
  en: {
    title: 'Throughput of RaftMQ relative to Apache RocketMQ',
    legend: (versions: string, dates: string) =>
      `Gray: RocketMQ ${versions}. Three replicas. Measured on ${dates}.`,
  },
  zh: {
    title: 'RaftMQ 相对于 Apache RocketMQ 的吞吐量',
    legend: (versions: string, dates: string) =>
      `灰色：RocketMQ ${versions}。三副本，测量于 ${dates}。`,
  },
};

function rangeOf(values: readonly string[]): string {
  const sorted = [...values].sort();
  return [...new Set([sorted[0], sorted.at(-1)])].join(' – ');
}

/** Draws the rows that compare a rate with that of RocketMQ, as an SVG bar chart. */
export function chart(results: Results, language: keyof typeof TEXTS): string {
  const rows = ROW_NAMES.flatMap((name) => {
    const { ratio, version = '' } = results[name]?.cells.rocketmq ?? {};
    const row: Row = ROWS[name];
    const label = row[language === 'zh' ? 'titleZh' : 'title'];
    if (ratio === undefined || row.isUnexplained === true) return [];
    return { label, ratio, version, date: results[name]!.date };
  });
  const pxPerRatio = LONGEST_BAR_PX / Math.max(1, ...rows.map(({ ratio }) => ratio));
  const bars = rows.flatMap(({ label, ratio }, index) => {
    const y = 78 + index * ROW_HEIGHT_PX;
    const width = Math.round(ratio * pxPerRatio);
    return [
      `<text x="20" y="${y}">${label}</text>`,
      `<rect x="20" y="${y + 6}" width="${width}" height="13" fill="${ratio < 1 ? SLOWER : OURS}"/>`,
      `<text x="${28 + width}" y="${y + 17}" font-weight="600">${ratio.toFixed(2)} ×</text>`,
      `<rect x="20" y="${y + 21}" width="${Math.round(pxPerRatio)}" height="6" fill="${THEIRS}"/>`,
    ];
  });
  const { title, legend } = TEXTS[language];
  const versions = rangeOf(rows.map(({ version }) => version));
  const dates = rangeOf(rows.map(({ date }) => date));
  const height = 76 + rows.length * ROW_HEIGHT_PX;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 560 ${height}" width="560" font-family="system-ui, sans-serif" font-size="13" fill="#1e293b" role="img">
<title>${title}</title>
<rect x="0.5" y="0.5" width="559" height="${height - 1}" rx="8" fill="#fff" stroke="#e2e8f0"/>
<text x="20" y="30" font-size="16" font-weight="700">${title}</text>
<text x="20" y="50" font-size="11" fill="#64748b">${legend(versions, dates)}</text>
${bars.join('\n')}
</svg>
`;
}
