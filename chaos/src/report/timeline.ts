import { FAMILIES, FAULTS } from '../faults/catalog.js';
import { only, type Event, type NodeState, type Span } from '../history/events.js';
import { percentilesOf } from '../checkers/gaps.js';
import { type Finding } from '../checkers/rules.js';
import { spanOf } from './summary.js';
import { clockText, escaped, figure } from './text.js';

const WIDTH = 1200;
const LEFT = 90;
const RIGHT = WIDTH - 60;
const CHART_HEIGHT = 110;
/** Leaves enough space for the label of each fault. */
const CHART_MS_MAX = 300_000;
const FAMILY_COLORS = ['#d55e00', '#0072b2', '#7b3294', '#b8860b', '#8c564b', '#cc79a7', '#009e73'];
const STATE_COLORS = { leader: '#2b6cb0', up: '#cfe0f3', paused: '#f0b429', down: '#323f4b' };
const SEND_COLORS = { acknowledged: '#8fd0ab', failed: '#e66a6a', delivered: '#1f5f40' };
const LATENCY_COLORS = { p50: '#2b6cb0', p99: '#d55e00' };

type StateInterval = Span & Pick<NodeState, 'node' | 'state'>;

/** Draws the run as SVG charts of equal duration: faults, servers, throughput and latency. */
export function timelines(events: readonly Event[], findings: readonly Finding[]): string[] {
  const run = spanOf(events);
  const count = Math.ceil((run.toMs - run.fromMs) / CHART_MS_MAX);
  const seconds = Math.ceil((run.toMs - run.fromMs) / count / 1000);
  const intervals = intervalsOf(only(events, 'node'));
  return Array.from({ length: count }, (_, i) => {
    const chart = new Chart(run.fromMs + i * seconds * 1000, seconds);
    chart.faults(events);
    chart.servers(intervals);
    chart.throughput(events);
    chart.latency(events);
    return chart.finish(run.fromMs, findings);
  });
}

/** A server is shown as leader from its first sighting until it fails or another one leads. */
function intervalsOf(states: readonly NodeState[]): StateInterval[] {
  const intervals: StateInterval[] = [];
  const current = new Map<string, StateInterval & { toMs: number }>();
  const change = (node: string, state: NodeState['state'], atMs: number): void => {
    const before = current.get(node);
    if (before !== undefined) before.toMs = atMs;
    current.set(node, { node, state, fromMs: atMs, toMs: Infinity });
    intervals.push(current.get(node)!);
  };
  for (const { node, state, atMs } of states.toSorted((a, b) => a.atMs - b.atMs)) {
    if (state === 'leader') {
      if (current.get(node)?.state !== 'up') continue;
      for (const other of current.values())
        if (other.state === 'leader') change(other.node, 'up', atMs);
    }
    change(node, state, atMs);
  }
  return intervals;
}

/** One SVG chart. Its methods draw the rows from top to bottom. */
class Chart {
  readonly #fromMs: number;
  readonly #seconds: number;
  readonly #parts: string[] = [];
  /** Background bands for the faults, drawn when the height is known. */
  readonly #bands: [Span, string][] = [];
  readonly #top = 90;
  #y = this.#top;

  constructor(fromMs: number, seconds: number) {
    this.#fromMs = fromMs;
    this.#seconds = seconds;
  }

  faults(events: readonly Event[]): void {
    this.#text(LEFT - 8, this.#y + 11, 'faults', 'text-anchor="end"');
    let labelX = -Infinity;
    for (const fault of only(events, 'fault').filter((one) => one.struck && this.#shows(one))) {
      const family = Object.keys(FAMILIES).indexOf(FAULTS.get(fault.kind)!.family);
      const color = FAMILY_COLORS[family % FAMILY_COLORS.length]!;
      this.#parts.push(this.#bar(fault, this.#y, 14, color, `${fault.kind}: ${fault.detail}`));
      this.#bands.push([{ fromMs: fault.fromMs, toMs: fault.wholeMs }, `${color}14`]);
      if (this.#x(fault.fromMs) + 5 < labelX + 12) continue;
      labelX = this.#x(fault.fromMs) + 5;
      this.#text(
        labelX,
        this.#y - 4,
        fault.kind,
        `fill="${color}" transform="rotate(-55 ${labelX} ${this.#y - 4})"`,
      );
    }
    this.#y += 14;
  }

  servers(intervals: readonly StateInterval[]): void {
    this.#heading('Servers', STATE_COLORS);
    const shown = intervals.filter((one) => this.#shows(one));
    for (const node of [...new Set(shown.map((one) => one.node))].sort()) {
      this.#text(LEFT - 8, this.#y + 10, node, 'text-anchor="end"');
      for (const one of shown)
        if (one.node === node)
          this.#parts.push(this.#bar(one, this.#y, 11, STATE_COLORS[one.state]));
      this.#y += 14;
    }
  }

  throughput(events: readonly Event[]): void {
    this.#heading('Messages per second', SEND_COLORS);
    const sends = this.#bySecond(only(events, 'send'));
    const all = sends.map(({ length }) => length);
    const acknowledged = sends.map((some) => some.filter(({ outcome }) => outcome === 'ok').length);
    const delivered = this.#bySecond(only(events, 'delivery')).map(({ length }) => length);
    const top = Math.ceil(Math.max(1, ...all, ...delivered) / 100) * 100;
    this.#y += CHART_HEIGHT;
    this.#grid([0, top / 2, top].map(figure));
    this.#area(
      all.map((count) => count / top),
      SEND_COLORS.failed,
    );
    this.#area(
      acknowledged.map((count) => count / top),
      SEND_COLORS.acknowledged,
    );
    this.#line(
      delivered.map((count) => count / top),
      SEND_COLORS.delivered,
    );
  }

  latency(events: readonly Event[]): void {
    this.#heading('Send latency', LATENCY_COLORS);
    const spreads = this.#bySecond(
      only(events, 'send').filter(({ outcome }) => outcome === 'ok'),
    ).map((some) =>
      some.length === 0 ? null : percentilesOf(some.map(({ fromMs, toMs }) => toMs - fromMs)),
    );
    this.#y += CHART_HEIGHT;
    this.#grid(['1 ms', '10 ms', '100 ms', '1 s', '10 s']);
    for (const rank of ['p99', 'p50'] as const)
      this.#line(
        spreads.map((spread) => spread && Math.min(1, Math.log10(Math.max(1, spread[rank])) / 4)),
        LATENCY_COLORS[rank],
      );
  }

  /** Adds the time axis, and a red line at each violation. */
  finish(startMs: number, findings: readonly Finding[]): string {
    const stepMs = this.#seconds > 120 ? 30_000 : this.#seconds > 30 ? 10_000 : 2_000;
    const sinceMs = Math.round(this.#fromMs - startMs);
    for (
      let ms = Math.ceil(sinceMs / stepMs) * stepMs;
      ms <= sinceMs + this.#seconds * 1000;
      ms += stepMs
    )
      this.#text(this.#x(startMs + ms), this.#y + 18, clockText(ms), 'text-anchor="middle"');
    const height = this.#y - this.#top;
    const marks = new Map<number, string>();
    for (const { atMs, allowed, rule, text } of findings) {
      if (allowed || atMs === null) continue;
      const moment = { fromMs: atMs, toMs: atMs };
      if (this.#shows(moment))
        marks.set(
          Math.round(this.#x(atMs) / 4),
          this.#bar(moment, this.#top, height, '#c6282899', `${rule}: ${text}`),
        );
    }
    return [
      `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${this.#y + 28}" role="img" aria-label="Faults, servers, throughput and latency over time" font-family="sans-serif" font-size="11" fill="#3e4c59">`,
      '<rect width="100%" height="100%" fill="#fff"/>',
      ...this.#bands.map(([span, color]) => this.#bar(span, this.#top, height, color)),
      ...this.#parts,
      ...marks.values(),
      '</svg>\n',
    ].join('\n');
  }

  #shows({ fromMs, toMs }: Span): boolean {
    return toMs >= this.#fromMs && fromMs < this.#fromMs + this.#seconds * 1000;
  }

  #x(atMs: number): number {
    const fraction = Math.min(1, Math.max(0, (atMs - this.#fromMs) / 1000 / this.#seconds));
    return Math.round(LEFT + fraction * (RIGHT - LEFT));
  }

  /** The y coordinate of a value in the graph whose baseline is the current position. */
  #level(fraction: number): number {
    return Math.round(this.#y - fraction * CHART_HEIGHT);
  }

  #bySecond<T extends Span>(calls: readonly T[]): T[][] {
    const seconds = Array.from({ length: this.#seconds }, (): T[] => []);
    for (const call of calls) seconds[Math.floor((call.toMs - this.#fromMs) / 1000)]?.push(call);
    return seconds;
  }

  #heading(title: string, legend: Readonly<Record<string, string>>): void {
    this.#y += 32;
    this.#text(LEFT, this.#y - 9, title, 'font-weight="bold"');
    for (const [i, [name, color]] of Object.entries(legend).entries()) {
      const x = LEFT + 150 + i * 110;
      this.#parts.push(
        `<rect x="${x}" y="${this.#y - 18}" width="10" height="10" fill="${color}"/>`,
      );
      this.#text(x + 14, this.#y - 9, name);
    }
  }

  #grid(labels: readonly string[]): void {
    for (const [i, label] of labels.entries()) {
      const y = this.#level(i / (labels.length - 1));
      this.#parts.push(`<path d="M${LEFT} ${y}H${RIGHT}" stroke="#d9dee3"/>`);
      this.#text(LEFT - 8, y + 4, label, 'text-anchor="end"');
    }
  }

  #area(fractions: readonly number[], color: string): void {
    const steps = fractions.map(
      (fraction, i) => `V${this.#level(fraction)}H${this.#x(this.#fromMs + (i + 1) * 1000)}`,
    );
    this.#parts.push(
      `<path d="M${LEFT} ${this.#y}${steps.join('')}V${this.#y}" fill="${color}" shape-rendering="crispEdges"/>`,
    );
  }

  /** @param fractions null leaves a gap */
  #line(fractions: readonly (number | null)[], color: string): void {
    const steps = fractions.map((fraction, i) =>
      fraction === null
        ? ''
        : `${typeof fractions[i - 1] === 'number' ? 'L' : 'M'}${this.#x(this.#fromMs + (i + 0.5) * 1000)} ${this.#level(fraction)}`,
    );
    this.#parts.push(
      `<path d="${steps.join('')}" fill="none" stroke="${color}" stroke-linejoin="round"/>`,
    );
  }

  #bar({ fromMs, toMs }: Span, y: number, height: number, color: string, title = ''): string {
    const x = this.#x(fromMs);
    const end = title === '' ? '/>' : `><title>${escaped(title)}</title></rect>`;
    return `<rect x="${x}" y="${y}" width="${Math.max(2, this.#x(toMs) - x)}" height="${height}" fill="${color}"${end}`;
  }

  #text(x: number, y: number, text: string, attributes = ''): void {
    this.#parts.push(`<text x="${x}" y="${y}" ${attributes}>${escaped(text)}</text>`);
  }
}
