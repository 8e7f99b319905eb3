import { beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { startCluster, type Cluster } from '../harness/index.js';

/* Load from the official Node.js SDK through RAFTMQ_TEST_KILLS consecutive leader kills. */

const KILLS = Number(process.env['RAFTMQ_TEST_KILLS'] ?? 2);
let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ dev: true });
  await cluster.run('topic', 'create', 'Failover', '--type', 'NORMAL');
});

test(
  `loses nothing, repeats nothing that was acknowledged, while the leader is killed ${KILLS} times`,
  async () => {
    const program = join(__dirname, '..', 'conformance', 'node-sdk', 'failover.cjs');
    const args = [program, '--endpoints', cluster.node(0).grpc, '--topic', 'Failover'];
    const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'pipe'] });
    let stdout = '';
    let stderr = '';
    child.stdout.on('data', (data: Buffer) => (stdout += data.toString()));
    child.stderr.on('data', (data: Buffer) => (stderr += data.toString()));
    const ended = new Promise<number | null>((resolve) => child.on('exit', resolve));
    const acknowledged = (): number => stdout.split('"acknowledged":100').length - 1;
    const load = (times: number): Promise<unknown> =>
      waitFor(() => acknowledged() >= times, `load number ${times}; ${stderr}`);
    try {
      await load(1);
      for (let kill = 0; kill < KILLS; kill++) {
        await (await cluster.leader()).kill();
        await cluster.ready();
        await load(acknowledged() + 1);
      }
      child.stdin.write('stop\n');
      const code = await ended;
      expect({ code, stderr: code === 0 ? '' : stderr }).toEqual({ code: 0, stderr: '' });
    } finally {
      child.kill('SIGKILL');
    }
    const facts = stdout.trim().split('\n').pop()!;
    process.stderr.write(`failover with the Node.js SDK, ${KILLS} kills: ${facts}\n`);
    const report = JSON.parse(facts) as Record<string, number>;
    const expected = { lost: 0, redeliveredAfterAck: 0, failedSends: 0, storedTwice: 0 };
    expect(report).toMatchObject(expected);
    expect(report['acknowledged']).toBeGreaterThanOrEqual(100 * (KILLS + 1));
  },
  600_000 + KILLS * 20_000,
);
