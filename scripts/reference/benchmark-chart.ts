import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from './checkout.js';

const WIDTH_PER_RATIO_PX = 200;

/** Draws the last column of the table in `docs/concepts/benchmarks.md` as an SVG bar chart. */
export function benchmarkChart(): string {
  const page = readFileSync(join(CHECKOUT, 'docs/concepts/benchmarks.md'), 'utf8');
  const rows = [...page.matchAll(/^\| (.+?) \|.* \| (\d+\.\d+) × \|$/gm)];
  if (rows.length === 0) throw new Error('docs/concepts/benchmarks.md has no table of ratios');
  const bar = (y: number, ratio: number, fill: string, label: string): string => {
    const width = Math.round(ratio * WIDTH_PER_RATIO_PX);
    return `<rect x="20" y="${y}" width="${width}" height="18" rx="2" fill="${fill}"/><text x="${28 + width}" y="${y + 14}">${label}</text>`;
  };
  const bars = rows.flatMap(([, load, ratio], index) => {
    const y = 80 + index * 74;
    return [
      `<text x="20" y="${y}" font-weight="600">${load}</text>`,
      bar(y + 8, Number(ratio), '#0f766e', `RaftMQ ${ratio} ×`),
      bar(y + 29, 1, '#cbd5e1', 'Apache RocketMQ'),
    ];
  });
  const height = 70 + rows.length * 74;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 520 ${height}" width="520" font-family="system-ui, sans-serif" font-size="14" fill="#1e293b" role="img">
<title>Throughput of RaftMQ relative to Apache RocketMQ</title>
<rect x="0.5" y="0.5" width="519" height="${height - 1}" rx="8" fill="#fff" stroke="#e2e8f0"/>
<text x="20" y="30" font-size="16" font-weight="700">Throughput relative to Apache RocketMQ</text>
<text x="20" y="50" fill="#64748b">Same client, 1 KiB messages, three replicas, after warm-up</text>
${bars.join('\n')}
</svg>
`;
}
