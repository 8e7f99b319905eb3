import { expect, test } from '@jest/globals';
import { keepLogLine } from '../logger.js';
import { debugInfo } from './debug-info.js';
import { createMetricsRegistry, exposeMetrics } from './metrics.js';

test('hides sensitive values, and limits the size of the log and the metrics', async () => {
  for (let n = 0; n < 3_000; n++) keepLogLine(JSON.stringify({ n, text: 'x'.repeat(1_000) }));
  keepLogLine(JSON.stringify({ user: { password: 'dummy-1' }, body: 'dummy-2' }));
  const registry = createMetricsRegistry();
  const samples = Array.from({ length: 3_000 }, (_, n) => ({
    labels: { topic: String(n).padEnd(1_000, 't') },
    value: 1,
  }));
  exposeMetrics(registry, [
    { name: 'large', help: 'h', kind: 'gauge', labels: ['topic'], read: () => samples },
    { name: 'small', help: 'h', kind: 'gauge', read: () => 7 },
  ]);
  const info = await debugInfo({ tlsKeyFile: 'dummy-3', adminPasswordFile: '', port: 1 }, registry);
  expect(JSON.stringify(info)).not.toContain('dummy');
  expect(JSON.parse(info.settings)).toEqual({
    tlsKeyFile: '(hidden)',
    adminPasswordFile: '',
    port: 1,
  });
  expect(info.metrics).toMatch(/\n# omitted because of its size: large\n[^]*\nsmall 7\n$/);
  expect(info.log).toContain('"n":2999');
  expect(info.log.length).toBeLessThan(1.01 * 1024 ** 2);
});
