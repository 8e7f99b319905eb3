import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('bench pull and bench consume get what bench produce sent, and end with it', async () => {
  const cluster = await startCluster({ nameserver: true, settings: { autoCreateTopic: true } });
  const bench = async (...words: string[]): Promise<{ ok: number }> =>
    JSON.parse(await cluster.run('bench', ...words, '--json')) as { ok: number };
  const { ok } = await bench('produce', '--batch=20', '--rate=4000', '--duration=300ms');
  for (const how of ['pull', 'consume'])
    expect(await bench(how, '--batch=7', `--count=${ok}`, '--duration=1h')).toMatchObject({
      ok,
      failed: 0,
    });
});

test('bench consume says when it waited for messages, which lowers its rate', async () => {
  const cluster = await startCluster({ nameserver: true, settings: { autoCreateTopic: true } });
  const consume = async (duration: string): Promise<string> =>
    (await cluster.cli(['bench', 'consume', '--duration', duration])).stderr;
  expect(await consume('200ms')).toContain('no messages arrived: check --topic and --group');
  await cluster.run('bench', 'produce', '--count=1', '--namesrv', cluster.nameserver.grpc);
  expect(await consume('5s')).toContain('to stop at the last message, use --count 1');
});
