import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { compiled } from '../../checkout.js';
import {
  startCluster,
  type Cluster,
  type ClusterNode,
  type ClusterOptions,
} from '../../harness/index.js';
import { type Row, type Work } from './row.js';
import { TABLES, type TableName } from './tables.js';
import { type Result } from './tries.js';

const OTHER_TOPIC = 'other-client';
const SEND_INTERVAL_MS = 5;
/** Followers apply and index after the response, for about as long as the leader needed. */
const AFTERWARD_MS = { min: 150, max: 2_000 };

/** A cluster whose nodes have loaded turn-preload.ts. */
export class MeasuredCluster {
  readonly #cluster: Cluster;
  readonly #directory: string;
  readonly #filled = new Set<TableName>();
  #rows = 0;

  private constructor(cluster: Cluster, directory: string) {
    this.#cluster = cluster;
    this.#directory = directory;
  }

  static async start(options: ClusterOptions, isProfiled: boolean): Promise<MeasuredCluster> {
    const directory = mkdtempSync(join(tmpdir(), 'raftmq-turns-'));
    const variables = {
      NODE_OPTIONS: `--require ${JSON.stringify(compiled('bench/stalls/turn-preload.ts'))}`,
      RAFTMQ_TEST_TURNS: directory,
      RAFTMQ_TEST_PROFILES: String(isProfiled),
    };
    const defaults = { replicas: 3, nameserver: true, secure: true };
    const cluster = await startCluster({ ...defaults, ...options, processes: true, variables });
    await cluster.createTopic(OTHER_TOPIC);
    return new MeasuredCluster(cluster, directory);
  }

  async fill(tables: readonly TableName[]): Promise<void> {
    for (const table of tables) {
      if (this.#filled.has(table)) continue;
      this.#filled.add(table);
      process.stderr.write(`Filling the table ${table} ...\n`);
      await TABLES[table](this.#cluster);
    }
  }

  async run(row: Row): Promise<Result> {
    const cluster = this.#cluster;
    try {
      await this.fill(row.tables ?? []);
      const context = { cluster, leader: await cluster.leader(), name: `row-${++this.#rows}` };
      const result = await this.#measure(await row.prepare(context), context.leader);
      const failure = await row.cleanUp?.(context).then(() => null, errorText);
      return { ...result, failure: result.failure ?? failure ?? null };
    } catch (error) {
      return { turnsMs: [], waitsMs: [0], elections: 0, failure: errorText(error) };
    }
  }

  /** Copies the CPU profiles of the last row. */
  async saveProfiles(directory: string): Promise<void> {
    mkdirSync(directory, { recursive: true });
    const leader = await this.#cluster.leader();
    for (const node of this.#cluster.nodes.filter(({ isRunning }) => isRunning)) {
      const file = join(this.#directory, `${node.pid}.cpuprofile`);
      const name = node === leader ? 'leader' : node.name;
      if (existsSync(file)) copyFileSync(file, join(directory, `${name}.cpuprofile`));
    }
  }

  async stop(): Promise<void> {
    await this.#cluster.stop();
    rmSync(this.#directory, { recursive: true });
  }

  async #measure(work: Work, leader: ClusterNode): Promise<Result> {
    const cluster = this.#cluster;
    const all = new Set([leader, ...cluster.brokers(), ...cluster.nodes]);
    const nodes = [...all].filter(({ isRunning }) => isRunning);
    const turns = () => Promise.all(nodes.map((node) => this.#longestTurnMs(node)));
    const term = async () => (await cluster.raftStatus([leader], false)).term;
    const other = cluster.remoting(leader);
    for (let i = 0; i < 10; i++) await other.send(OTHER_TOPIC, 'warm-up');
    const termBefore = await term();
    await turns();

    let failure: string | null = null;
    const fail = (error: unknown): void => void (failure ??= errorText(error));
    const startMs = performance.now();
    let endMs = Infinity;
    void work()
      .catch(fail)
      .then(() => {
        const nowMs = performance.now();
        endMs = nowMs + Math.min(AFTERWARD_MS.min + nowMs - startMs, AFTERWARD_MS.max);
      });
    const waitsMs: number[] = [];
    while (performance.now() < endMs) {
      const sentAtMs = performance.now();
      await other.send(OTHER_TOPIC, 'small').catch(fail);
      waitsMs.push(performance.now() - sentAtMs);
      await sleep(SEND_INTERVAL_MS);
    }
    const turnsMs = await turns();
    other.close();
    return { turnsMs, waitsMs, elections: (await term()) - termBefore, failure };
  }

  /** Starts or ends the measurement of turn-preload.ts. */
  async #longestTurnMs(node: ClusterNode): Promise<number> {
    const file = join(this.#directory, String(node.pid));
    rmSync(file, { force: true });
    node.signal('SIGURG');
    await waitFor(() => existsSync(file), `${node.name} reports its longest turn`);
    return Number(readFileSync(file, 'utf8'));
  }
}
