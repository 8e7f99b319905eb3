/*
 * Fills real file systems until sends are refused, and follows the advice of `raftmq doctor`.
 *
 *   npm run soak -- full-disk [--mib 600] [--replicas 3]
 *
 * Needs root on Linux, and that much free space per replica in TMPDIR. Each replica gets an ext4
 * image, mounted in a mount namespace of this program. All settings are the defaults. The disks are
 * filled once for each command that `doctor` suggests. Exits with code 0 only if no message was
 * deleted before the command, and sends resume within a minute of it.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer, type Diagnosis } from '@raftmq/client';
import { raftmq, createCluster, type Cluster } from '../harness/index.js';
import { secondsSince, verdict } from './programs.js';
import { say } from '../say.js';

const TOPIC = 'orders';
const RECOVERY_MAX_MS = 60_000;
const SENDERS = 4;
const ADVICE = ['config set diskRetention all', `topic purge ${TOPIC}`];

const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '600' },
    replicas: { type: 'string', default: '3' },
    images: { type: 'string' },
  },
});
const body = randomBytes(1024 * 1024);
const mounts: string[] = [];

function mountDisks(directory: string, images: string): void {
  for (let id = 0; id < Number(values.replicas); id++) {
    const image = join(images, `${id}.img`);
    const target = join(directory, 'data', `broker-a-${id}`);
    mkdirSync(target, { recursive: true });
    execFileSync('truncate', ['--size', `${values.mib}M`, image]);
    execFileSync('mkfs.ext4', ['-q', '-m', '0', image]);
    execFileSync('mount', ['-o', 'loop', image, target]);
    mounts.push(target);
  }
}

async function fillAndRecover(cluster: Cluster, advice: string): Promise<void> {
  const { endpoints } = cluster;
  const admin = new AdminClient({ endpoints });
  const producer = new Producer({ endpoints, topics: [TOPIC], requestTimeoutMs: 30_000 });
  const queue = async () => (await admin.topics.describe(TOPIC))[0]!.queues[0]!;
  const isAccepted = (): Promise<boolean> =>
    producer.send({ topic: TOPIC, body }).then(
      () => true,
      (error: unknown) => {
        if (errorText(error).includes('are refused')) return false;
        throw error;
      },
    );
  try {
    await producer.start();
    const before = await queue();
    const fillStartMs = performance.now();
    const fill = async (): Promise<void> => {
      while (await isAccepted());
    };
    const diagnosis = await waitFor(
      async () => {
        await Promise.all(Array.from({ length: SENDERS }, fill));
        const { stdout } = await raftmq(['doctor', '--json', '--endpoints', endpoints]);
        const found = JSON.parse(stdout) as Diagnosis;
        const isHeld = found.findings.some(({ code }) => code === 'topic-refused');
        return isHeld && found.verdict === 'failing' && !(await isAccepted()) && found;
      },
      'the disk stays full',
      3_000_000,
    );
    const full = await queue();
    say(
      `refused after ${full.maxOffset - before.maxOffset} MiB, in ${secondsSince(fillStartMs).toFixed(0)} s`,
    );
    say((await raftmq(['doctor', '--endpoints', endpoints])).stdout.trim());
    verdict(full.minOffset === before.minOffset, 'no unconsumed message was deleted');
    const isAdvised = diagnosis.findings.some(({ remedy }) =>
      remedy.includes(`"raftmq ${advice}"`),
    );
    verdict(isAdvised, `doctor suggests "raftmq ${advice}"`);
    const startMs = performance.now();
    await cluster.run(...advice.split(' '), '--yes');
    await waitFor(isAccepted, 'sends resume', RECOVERY_MAX_MS);
    say(`sends resume ${secondsSince(startMs).toFixed(1)} s after the start of that command`);
  } finally {
    admin.close();
    await producer.close();
  }
}

async function main(images: string): Promise<void> {
  const cluster = await createCluster({
    dev: true,
    replicas: Number(values.replicas),
    autoRestart: false,
  });
  try {
    mountDisks(cluster.directory, images);
    await cluster.start();
    await cluster.run('topic', 'create', TOPIC, '--queues', '1');
    for (const advice of ADVICE) {
      await fillAndRecover(cluster, advice);
      await cluster.run('config', 'unset', 'diskRetention');
    }
    const { replicas } = await cluster.raftStatus();
    verdict(
      replicas.every(({ up }) => up),
      'no replica has stopped',
    );
  } finally {
    for (const target of mounts) execFileSync('umount', ['--lazy', target]);
    await cluster.stop();
  }
}

if (values.images === undefined) {
  const images = mkdtempSync(join(tmpdir(), 'raftmq-disks-'));
  const command = [process.execPath, ...process.argv.slice(1), '--images', images];
  const { status } = spawnSync('unshare', ['--mount', ...command], { stdio: 'inherit' });
  rmSync(images, { recursive: true, force: true });
  process.exitCode = status ?? 1;
} else {
  main(values.images).catch((error: unknown) => verdict(false, errorText(error)));
}
