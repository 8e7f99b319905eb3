/* The storage of a run with `--small-disks`: a file system for each broker, and an S3 server. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, renameSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { type Prng } from '@raftmq/base';
import { Bucket, OUTAGES } from '../machines/bucket.js';
import { type Machine } from '../machines/machine.js';
import { type Environment } from '../machines/server.js';
import { nowMs } from '../util/time.js';

/** The `bulk` workload sends the size of one disk in this time. */
const FILL_MS = 240_000;
const SAMPLE_EVERY_MS = 5_000;
/** The server is up and down for these times in turn. The longest outage fills half of a disk. */
const PHASES_MS = [90_000, 40_000, 120_000, 0.5 * FILL_MS, 150_000, 15_000];

export class SmallDisks {
  readonly #env: Environment;
  readonly #sizeBytes: number;
  readonly #bucket: Bucket;
  readonly #machines: Machine[] = [];
  #endpoint = '';
  #sampler: NodeJS.Timeout | undefined;
  #nextPhase: NodeJS.Timeout | undefined;
  #endOutage: (() => void) | null = null;

  constructor(env: Environment, sizeBytes: number) {
    this.#env = env;
    this.#sizeBytes = sizeBytes;
    this.#bucket = new Bucket(join(env.machinesDirectory, 'bucket'));
  }

  get bulkBytesPerSecond(): number {
    return (this.#sizeBytes * 1000) / FILL_MS;
  }

  /** Starts the S3 server, and returns the settings of the brokers. */
  async open(): Promise<Record<string, unknown>> {
    this.#endpoint = await this.#bucket.listen();
    return {
      diskRefusePercent: undefined,
      archiveAfterMs: '20s',
      localRetentionMs: '30s',
      archiveBucket: 's3://chaos/archive',
    };
  }

  /** @throws Error if this process may not mount file systems */
  mount(machine: Machine): void {
    mkdirSync(machine.dataDirectory);
    const options = `size=${this.#sizeBytes},mode=700`;
    const args = ['-t', 'tmpfs', '-o', options, 'none', machine.dataDirectory];
    const { status, stderr, error } = spawnSync('mount', args, { encoding: 'utf8' });
    if (status !== 0) {
      this.close();
      throw new Error(
        `cannot mount a file system (${error?.message ?? stderr.trim()}): on Linux, start the command with "unshare -Urm"`,
      );
    }
    machine.variables = {
      AWS_ACCESS_KEY_ID: 'chaos',
      AWS_SECRET_ACCESS_KEY: 'chaos',
      RAFTMQ_S3_ENDPOINT: this.#endpoint,
      RAFTMQ_S3_REGION: 'us-east-1',
      RAFTMQ_S3_PATH_STYLE: 'true',
    };
    this.#machines.push(machine);
  }

  /** Starts the S3 outages, which overlap the other faults, and the samples of resource usage. */
  start(random: Prng, print: (line: string) => void): void {
    this.#sampler = setInterval(() => this.#sample(), SAMPLE_EVERY_MS);
    const enter = (phase: number): void => {
      this.#endOutage?.();
      const durationMs = PHASES_MS[phase % PHASES_MS.length]!;
      this.#nextPhase = setTimeout(() => enter(phase + 1), durationMs);
      if (phase % 2 === 0) return;
      const kind = random.pick(OUTAGES);
      const fromMs = nowMs();
      const { counts } = this.#bucket;
      print(`S3 outage (${kind}) for ${durationMs / 1000} s, after ${counts.uploads} uploads`);
      this.#bucket.setOutage(kind);
      this.#endOutage = () => {
        this.#endOutage = null;
        this.#bucket.setOutage(null);
        this.#env.history.add({ op: 'outage', kind, fromMs, toMs: nowMs() });
      };
    };
    enter(0);
  }

  /** Ends the outages and the samples. */
  stop(): void {
    clearInterval(this.#sampler);
    clearTimeout(this.#nextPhase);
    this.#endOutage?.();
  }

  /** Records the totals, after the final read. */
  record(): void {
    this.#env.history.add({ op: 'storage', diskBytes: this.#sizeBytes, ...this.#bucket.counts });
  }

  /** Replaces each file system with a copy of its files, for the analysis of a failure. */
  close(): void {
    this.stop();
    this.#bucket.close();
    for (const machine of this.#machines.splice(0)) {
      const path = machine.dataDirectory;
      void machine.kill();
      const copied = spawnSync('cp', ['-a', path, `${path}-copy`]);
      const unmounted = spawnSync('umount', ['--lazy', path]);
      if (copied.status === 0 && unmounted.status === 0) renameSync(`${path}-copy`, path);
    }
  }

  #sample(): void {
    for (const { name: node, usage, dataDirectory } of this.#machines) {
      if (usage === null) continue;
      const { blocks, bfree } = statfsSync(dataDirectory);
      const diskPercent = Math.round(100 * (1 - bfree / blocks));
      this.#env.history.add({ op: 'usage', atMs: nowMs(), node, ...usage, diskPercent });
    }
  }
}
