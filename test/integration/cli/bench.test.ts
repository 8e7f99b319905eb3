import { expect, test } from '@jest/globals';
import { DevCluster, raftmq } from '@raftmq/simulator';

test('bench pull and bench consume get what bench produce sent, and end with it', async () => {
  const cluster = await DevCluster.start({ replicas: 1 });
  const bench = async (...words: string[]): Promise<{ ok: number }> =>
    JSON.parse(await cluster.admin('bench', ...words, '--json')) as { ok: number };
  try {
    const { ok } = await bench('produce', '--batch=20', '--rate=4000', '--duration=300ms');
    for (const how of ['pull', 'consume'])
      expect(await bench(how, '--batch=7', `--count=${ok}`, '--duration=1h')).toMatchObject({
        ok,
        failed: 0,
      });
  } finally {
    await cluster.stop();
  }
});

test('bench consume says when it waited for messages, which lowers its rate', async () => {
  const cluster = await DevCluster.start({ replicas: 1 });
  const consume = async (duration: string): Promise<string> =>
    (await raftmq(['bench', 'consume', '--duration', duration, '--endpoints', cluster.endpoints]))
      .stderr;
  try {
    expect(await consume('200ms')).toContain('no messages arrived: check --topic and --group');
    await cluster.admin('bench', 'produce', '--count=1');
    expect(await consume('5s')).toContain('to stop at the last message, use --count 1');
  } finally {
    await cluster.stop();
  }
});
