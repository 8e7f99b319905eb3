import { expect, test } from '@jest/globals';
import { counter, gauge, samplesBy } from './metric-kinds.js';
import { createMetricsRegistry, exposeMetrics } from './metrics.js';

test('a scrape of many series yields to the event loop, and has all of them', async () => {
  const registry = createMetricsRegistry();
  const topics = Array.from({ length: 5_000 }, (_, i) => [`t-${i}`, i] as const);
  exposeMetrics(registry, [
    counter('many_total', 'Many.', () => samplesBy('topic', topics), ['topic']),
    gauge('turns', 'Turns.', () => turns),
  ]);
  let turns = 0;
  setImmediate(() => turns++);
  const text = String(await registry.metrics());
  expect(text.match(/^many_total/gm)).toHaveLength(5_000);
  expect(text.endsWith('\nturns 1\n')).toBe(true);
});

test('the text has escaped labels, infinite values, and one line for each series', async () => {
  const registry = createMetricsRegistry();
  const sample = { labels: { a: '"\\\n' }, value: 1 };
  exposeMetrics(registry, [
    counter('c_total', 'A "b"\\.', () => [sample, sample], ['a']),
    gauge('g', 'G.', () => Infinity),
  ]);
  expect(
    String(await registry.metrics())
      .split('\n\n')
      .slice(-2),
  ).toEqual([
    '# HELP c_total A "b"\\\\.\n# TYPE c_total counter\nc_total{a="\\"\\\\\\n"} 2',
    '# HELP g G.\n# TYPE g gauge\ng +Inf\n',
  ]);
});
