/*
 * The test runner of `raftmq chaos`: starts a cluster and its clients, injects faults, and finally
 * reads all messages again. With a standby, the clients switch over to it before that read.
 *
 * The cluster must recover from each fault before the next one starts. The seed determines the
 * order of the faults, but not their timing. Called by main.ts, once per target.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { createPrng, errorText, type Prng } from '@raftmq/base';
import { ClientProcess } from '../clients/client-process.js';
import {
  auditGroupOf,
  CALL_MS_MAX,
  DELAY_MS_MAX,
  nameOf,
  type ClientCommand,
  type Job,
} from '../clients/job.js';
import { runs, type ClientName } from '../clients/sdk.js';
import { FAULTS } from '../faults/catalog.js';
import { logOf } from '../faults/damage.js';
import { shuffled, type FaultResult, type FaultContext } from '../faults/fault.js';
import { deletedThroughMs } from '../faults/log-files.js';
import { only, type Event, type Workload } from '../history/events.js';
import { HistoryReader } from '../history/files.js';
import { check } from '../checkers/check.js';
import { faultCodes } from '../checkers/doctor.js';
import { type Machine } from '../machines/machine.js';
import { type Server, type Environment } from '../machines/server.js';
import { type Cluster, type Target, type TopicType } from '../targets/target.js';
import { nowMs, until, watchForStalls, within } from '../util/time.js';
import { backlogOf, Switchover } from './switchover.js';

const TOPIC_TYPES: Partial<Record<Workload, TopicType>> = {
  order: 'FIFO',
  transaction: 'TRANSACTION',
  delay: 'DELAY',
  orderly: 'MIXED',
};
const MINIO_TRIES_MAX = 3;
const WATCH_EVERY_MS = 500;
const WATCH_LOGS_EVERY_MS = 2_000;
/** How long producers send without consumers before a switchover, and at the standby after it. */
const SWITCHOVER_SEND_MS = 3_000;
/** The longest pause between two faults. */
const QUIET_MS_MAX = 1_000;
/** The same on small disks, so that archive jobs and uploads also complete without a fault. */
const SMALL_DISKS_QUIET_MS_MAX = 40_000;
const SMALL_DISKS_WATCH_EVERY_MS = 5_000;
/** A timer that is this late means that the machine was suspended, not merely busy. */
const STALL_MS_MIN = 5_000;
/** With a shorter `--hold`, faults end on time, and `raftmq doctor` is not checked. */
const LASTING_HOLD_MS_MIN = 5_000;

/** Retention deletes the consumed messages of `bulk`, so the final read skips that topic. */
const isAudited = (workload: Workload): boolean => workload !== 'bulk';

export interface TestPlan {
  readonly target: Target;
  readonly faults: readonly string[];
  readonly workloads: readonly Workload[];
  readonly clients: readonly ClientName[];
  readonly remotingJars: string | undefined;
  readonly hasRemotingDefaults: boolean;
  /** Faults end at whichever limit is reached first. A round injects each fault kind once. */
  readonly timeMs: number;
  readonly rounds: number;
  readonly holdMs: number;
  readonly rate: number;
  readonly seed: number;
  readonly historyDirectory: string;
  /** No new fault starts after this signal is aborted. */
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

/** One test of one cluster: load, a sequence of faults, and a final read of all messages. */
export class TestRun {
  readonly #plan: TestPlan;
  readonly #env: Environment;
  readonly #cluster: Cluster;
  readonly #reader: HistoryReader;
  readonly #prefix = `chaos-${Date.now().toString(36)}`;
  readonly #processes: ClientProcess[] = [];
  /** By client, the start time of its latest acknowledged send. */
  readonly #servedMs = new Map<string, number>();
  /** When a listener last failed a message of the `retry` workload. */
  #failedAtMs = 0;
  #acknowledged = 0;
  #isOver = false;

  constructor(plan: TestPlan, env: Environment, cluster: Cluster) {
    this.#plan = plan;
    this.#env = env;
    this.#cluster = cluster;
    this.#reader = new HistoryReader(plan.historyDirectory);
  }

  /**
   * Runs the test and returns its history, which includes any failure after startup.
   * @throws Error when the cluster does not become available before the first fault
   */
  async run(): Promise<readonly Event[]> {
    const { history, timeoutMs } = this.#env;
    const stopWatching = watchForStalls(STALL_MS_MIN, (span) =>
      history.add({ op: 'suspended', ...span }),
    );
    try {
      await this.#begin();
      const { standby, smallDisks, minio } = this.#cluster;
      const switchover =
        standby && new Switchover(this.#cluster, standby, `${this.#prefix}-control`, timeoutMs);
      await switchover?.sendControlMessage();
      void this.#checkUnauthorizedAccess();
      if (minio !== undefined) void this.#watchLogs();
      smallDisks?.start(createPrng(this.#plan.seed).fork('outages'), this.#plan.print);
      await this.#injectAll().catch((error: unknown) => this.#recordProblem('stuck', error));
      smallDisks?.stop();
      if (switchover !== undefined) await this.#switchOver(switchover);
      await this.#command('stop-sending');
      await this.#audit();
      smallDisks?.record();
      if (minio !== undefined) {
        const objects = (await minio.keys()).filter((key) => key.endsWith('.data')).length;
        history.add({ op: 'minio', objects, faults: this.#plan.faults });
      }
    } finally {
      this.#isOver = true;
      stopWatching();
      await Promise.all(this.#processes.map((one) => one.close()));
    }
    await until('the replicas to converge', timeoutMs, () => this.#cluster.checkEqual?.()).catch(
      (error: unknown) => this.#recordProblem('diverged', error),
    );
    await this.#readWithElections();
    return this.#reader.events;
  }

  async #begin(): Promise<void> {
    const cluster = this.#cluster;
    const problem = await until(
      'all replicas to become healthy',
      this.#env.timeoutMs,
      async () => only(this.#read(), 'trouble')[0] ?? (await this.#startAndCheck()),
    );
    if (problem !== undefined) throw new Error(problem.text);
    for (const one of [cluster, cluster.standby?.cluster])
      await until('the users', this.#env.timeoutMs, () => one?.createUsers?.());
    await this.#deleteFirstUser();
    for (const workload of this.#plan.workloads) {
      const name = nameOf(this.#prefix, workload);
      await until(`topic ${name}`, this.#env.timeoutMs, async () => {
        await cluster.createTopic(name, TOPIC_TYPES[workload] ?? 'NORMAL');
        const isFifo = workload === 'order' || workload === 'orderly';
        await cluster.createGroup(name, isFifo, workload === 'dead' ? 1 : undefined);
        const auditGroup = auditGroupOf(this.#prefix, workload);
        await cluster.createGroup(auditGroup, false);
        // Until the final read, this is an abandoned group.
        if ((cluster.smallDisks ?? cluster.minio) !== undefined && isAudited(workload))
          await cluster.startAtFirst!(auditGroup, name);
      });
    }
    cluster.recordLeaders?.(this.#env.history);
    await until('a leader', this.#env.timeoutMs, () => cluster.leader());
    void this.#watchLeader();
    for (const client of this.#plan.clients) this.#startClient(client);
    await this.#waitForSends();
  }

  /** Gives a secured run a deleted user, whichever faults it has. */
  async #deleteFirstUser(): Promise<void> {
    const users = this.#cluster.revokedUsers;
    if (users === undefined) return;
    const { timeoutMs } = this.#env;
    const victim = await until('a new user', timeoutMs, () => users.create('deletion'));
    await until('the deletion', timeoutMs, () => users.revoke(victim));
    await until('all brokers to refuse the user', timeoutMs, () => users.checkRefused(victim));
  }

  #startClient(client: Job['client'], site?: Job['site']): void {
    const { workloads, rate, clients, seed, historyDirectory, target, remotingJars } = this.#plan;
    const cluster = site === undefined ? this.#cluster : this.#cluster.standby!.cluster;
    const { logDirectory, history, timeoutMs } = this.#env;
    const job = {
      client,
      library: client === 'audit' ? target.clients[0]! : client,
      site,
      endpoints: cluster.endpoints,
      login: cluster.logins?.application ?? {},
      nameServers: cluster.nameServerEndpoints,
      remotingJars,
      hasRemotingDefaults: this.#plan.hasRemotingDefaults,
      prefix: this.#prefix,
      workloads: workloads.filter((one) =>
        client === 'audit' ? isAudited(one) : runs(client, one),
      ),
      bulkBytesPerSecond: cluster.smallDisks?.bulkBytesPerSecond ?? 0,
      rate: rate / clients.length,
      hasDefiniteErrors: target.hasDefiniteErrors,
      seed,
      timeoutMs,
      historyDirectory,
      logDirectory,
    };
    this.#processes.push(new ClientProcess(job, history));
  }

  async #command(command: ClientCommand): Promise<void> {
    const done = Promise.all(this.#processes.map((one) => one.command(command)));
    await within(this.#env.timeoutMs + CALL_MS_MAX, done).catch((error: unknown) =>
      this.#recordProblem('stuck', `the clients did not carry out ${command}: ${errorText(error)}`),
    );
  }

  /** Records a failed step and continues, so that the checkers see its effect. */
  async #switchOver(switchover: Switchover): Promise<void> {
    const { clients, workloads, print } = this.#plan;
    const { history, timeoutMs } = this.#env;
    const step = <T>(rule: 'stuck' | 'diverged', work: Promise<T>): Promise<T | null> =>
      work.catch((error: unknown) => (this.#recordProblem(rule, error), null));

    print('switchover: stopping the consumers, then the producers');
    await step('stuck', switchover.sendControlMessage());
    const sinceMs = nowMs();
    const hasRetry = (): boolean => (this.#read(), this.#failedAtMs > sinceMs);
    if (workloads.includes('retry')) await step('stuck', until('a retry', timeoutMs, hasRetry));
    await this.#command('stop-consuming');
    await sleep(SWITCHOVER_SEND_MS);
    await this.#command('stop-sending');
    const fromMs = nowMs();
    this.#read();
    const { backlog, retries } = backlogOf(this.#reader.events);
    print(`switchover: ${backlog} messages are not consumed, and ${retries} of them await a retry`);
    if (workloads.includes('delay')) await sleep(DELAY_MS_MAX);
    // The producers stay connected until here, to respond to transaction checks.
    await step('stuck', switchover.catchUp(print));
    await Promise.all(this.#processes.splice(0).map((one) => one.close()));

    const compared = await step('diverged', switchover.verify());
    if (compared !== null)
      print(`switchover: raftmq mirror verify found ${compared} messages equal`);
    const removed = await step('diverged', switchover.verifyAfterRemoval());
    if (removed !== null) print(`switchover: raftmq mirror verify detected ${removed} removed`);
    history.add({ op: 'switchover', fromMs, toMs: nowMs(), backlog, retries, compared, removed });

    print('switchover: starting the clients at the standby');
    for (const client of clients) this.#startClient(client, 'standby');
    await step('stuck', this.#waitForSends());
    await sleep(SWITCHOVER_SEND_MS);
  }

  async #injectAll(): Promise<void> {
    const { faults, timeMs, rounds, seed, signal } = this.#plan;
    const random = createPrng(seed);
    const endMs = nowMs() + timeMs;
    const quietMs = this.#cluster.smallDisks
      ? SMALL_DISKS_QUIET_MS_MAX
      : Math.min(QUIET_MS_MAX, this.#plan.holdMs);
    for (let round = 0; round < rounds; round++) {
      for (const kind of shuffled(faults, random)) {
        await sleep(random.integer(Math.round(0.3 * quietMs), quietMs));
        if (nowMs() > endMs || signal.aborted) return;
        // With MinIO, a fault that never has an effect fails the run.
        const tries = this.#cluster.minio === undefined ? 1 : MINIO_TRIES_MAX;
        const faultRandom = random.fork(`${round} ${kind}`);
        for (let i = 0; i < tries; i++) if (await this.#inject(kind, faultRandom)) break;
        // Wipe a corrupt data directory, as the broker's error message advises.
        for (const broker of this.#cluster.brokers)
          if (broker.detectedCorruption === true)
            await this.#inject('wipe-disk', random.fork('advised'), broker);
        if (!this.#checksDoctor) continue;
        // A finding that stays would seem to name later faults.
        if (!(await this.#diagnoseUntil((codes) => faultCodes(codes).length === 0))) return;
      }
    }
  }

  /** @returns whether the fault had an effect */
  async #inject(kind: string, random: Prng, victim?: Server): Promise<boolean> {
    const { history, network } = this.#env;
    const context = await this.#context(kind, random);
    const fault = FAULTS.get(kind)!;
    const fromMs = nowMs();

    let result: FaultResult = { detail: 'the fault did not complete' };
    try {
      result = await fault.inject({ ...context, victim: victim ?? context.victim });
    } finally {
      const toMs = nowMs();
      await network.heal();
      await this.#recover()
        .then(() => this.#waitForSends())
        .finally(() => {
          const isOrderly = fault.isOrderly === true;
          const times = { fromMs, toMs, wholeMs: nowMs() };
          history.add({ op: 'fault', kind, struck: true, ...result, ...times, isOrderly });
        });
      await this.#cluster.recordElections?.();
    }
    this.#plan.print(
      `${String(this.#acknowledged).padStart(7)} acknowledged  ${kind}: ${result.detail}${result.struck === false ? ' (no effect)' : ''}`,
    );
    return result.struck !== false;
  }

  async #hold(kind: string, durationMs: number): Promise<void> {
    const fromMs = nowMs();
    await sleep(durationMs);
    const { namedBy } = FAULTS.get(kind)!;
    if (namedBy === undefined || !this.#checksDoctor) return;
    await this.#diagnoseUntil((codes) => namedBy.some((code) => codes.includes(code)));
    this.#env.history.add({ op: 'lasting', kind, namedBy, fromMs, toMs: nowMs() });
  }

  get #checksDoctor(): boolean {
    return this.#plan.holdMs >= LASTING_HOLD_MS_MIN && this.#cluster.diagnose !== undefined;
  }

  /**
   * Records the findings of `raftmq doctor` until they are as expected.
   * @returns false after a timeout, which the checker then reports
   */
  async #diagnoseUntil(isExpected: (codes: readonly string[]) => boolean): Promise<boolean> {
    for (const endMs = nowMs() + this.#env.timeoutMs; ; await sleep(WATCH_EVERY_MS)) {
      const fromMs = nowMs();
      const codes = await this.#cluster.diagnose!();
      this.#env.history.add({ op: 'doctor', fromMs, toMs: nowMs(), codes });
      if (isExpected(codes)) return true;
      if (fromMs > endMs) return false;
    }
  }

  async #context(kind: string, random: Prng): Promise<FaultContext> {
    const cluster = this.#cluster;
    const { holdMs } = this.#plan;
    const leader = await until('a leader', this.#env.timeoutMs, () => cluster.leader());
    const followers = shuffled(
      cluster.brokers.filter((one) => one !== leader),
      random,
    ) as [Server, ...Server[]];
    return {
      env: this.#env,
      cluster,
      random,
      leader,
      followers,
      victim: random.withProbability(0.5) ? leader : followers[0],
      hold: () => this.#hold(kind, random.integer(holdMs / 2, holdMs)),
      waitForSends: () => this.#waitForSends(),
      recover: () => this.#recover(),
    };
  }

  #recover(): Promise<void> {
    return until('all replicas to become healthy', this.#env.timeoutMs, () =>
      this.#startAndCheck(),
    );
  }

  async #startAndCheck(): Promise<undefined> {
    const cluster = this.#cluster;
    const { standby } = cluster;
    const clusters = [cluster, cluster.neighbor ?? [], standby?.cluster ?? []].flat();
    for (const { nameServers, witness = [], brokers } of clusters)
      for (const server of nameServers.concat(witness, brokers)) await server.start();
    await standby?.mirror.start();
    for (const one of clusters) await one.checkHealthy();
  }

  async #waitForSends(): Promise<void> {
    const fromMs = nowMs();
    for (const client of this.#plan.clients) {
      await until(`a send of client ${client} to be acknowledged`, this.#env.timeoutMs, () => {
        this.#read();
        return (this.#servedMs.get(client) ?? 0) > fromMs;
      });
    }
  }

  #read(): Event[] {
    const events = this.#reader.read();
    for (const { client, outcome, fromMs } of only(events, 'send')) {
      if (outcome !== 'ok') continue;
      this.#acknowledged++;
      this.#servedMs.set(client, Math.max(fromMs, this.#servedMs.get(client) ?? 0));
    }
    for (const { workload, failed, toMs } of only(events, 'delivery'))
      if (workload === 'retry' && failed === true) this.#failedAtMs = toMs;
    return events;
  }

  async #readWithElections(): Promise<void> {
    await this.#cluster.recordElections?.();
    this.#env.history.flush();
    this.#read();
  }

  /** Records the leader for the timeline. Each call also records its status for the checkers. */
  async #watchLeader(): Promise<void> {
    while (!this.#isOver) {
      const atMs = nowMs();
      const leader = await this.#cluster.leader().catch(() => null);
      if (leader !== null)
        this.#env.history.add({ op: 'node', atMs, node: leader.name, state: 'leader' });
      await sleep(this.#cluster.smallDisks ? SMALL_DISKS_WATCH_EVERY_MS : WATCH_EVERY_MS);
    }
  }

  /** Records which messages can be read only from the archive. */
  async #watchLogs(): Promise<void> {
    while (!this.#isOver) {
      try {
        const logs = (this.#cluster.brokers as Machine[]).map(logOf);
        const ageMs = Date.now() - Math.min(...logs.map(deletedThroughMs));
        this.#env.history.add({ op: 'archived', atMs: nowMs(), throughMs: nowMs() - ageMs });
      } catch {
        // A broker has just deleted a segment, or has no log.
      }
      await sleep(WATCH_LOGS_EVERY_MS);
    }
  }

  async #checkUnauthorizedAccess(): Promise<void> {
    while (!this.#isOver) {
      for (const text of (await this.#cluster.revokedUsers?.tryAgain()) ?? [])
        this.#recordProblem('admitted', text);
      await sleep(WATCH_EVERY_MS);
    }
  }

  /**
   * The final read. Ends when all topics are read and no message is missing, or when there has been
   * no progress for `timeoutMs`.
   */
  async #audit(): Promise<void> {
    const { target, print } = this.#plan;
    const workloads = this.#plan.workloads.filter(isAudited);
    print('final read of all messages');
    const sites =
      this.#cluster.standby === undefined ? [undefined] : [undefined, 'standby' as const];
    for (const site of sites) this.#startClient('audit', site);
    const topicOf = (workload: Workload, site = 'active cluster'): string =>
      `${workload} at the ${site}`;
    const allDueMs = nowMs() + (workloads.includes('delay') ? DELAY_MS_MAX : 0);
    const unread = new Set(sites.flatMap((site) => workloads.map((one) => topicOf(one, site))));
    const found = new Set<string>();
    let known = this.#reader.events.length;
    let state = '';
    for (
      let progressMs = nowMs(), loggedMs = progressMs, checkingMs = 0;
      nowMs() - progressMs < this.#env.timeoutMs;
    ) {
      await sleep(WATCH_EVERY_MS + 5 * checkingMs);
      this.#read();
      const events = this.#reader.events.slice(known);
      known += events.length;
      for (const event of only(events, 'stored', 'end')) {
        if (event.op === 'stored') found.add(`${event.site} ${event.id}`);
        else if (event.toMs > allDueMs) unread.delete(topicOf(event.workload, event.site));
      }
      const before = state;
      state = `${found.size} messages read`;
      // Check late and rarely: a long history takes seconds to check.
      if (unread.size === 0) {
        await this.#readWithElections();
        const fromMs = nowMs();
        const missing = check(this.#reader.events, target.guarantees).findings.filter(
          ({ rule, allowed }) => !allowed && (rule === 'lost' || rule === 'undelivered'),
        ).length;
        if (missing === 0) return;
        checkingMs = nowMs() - fromMs;
        state = `waiting for ${missing} messages`;
      }
      if (state !== before) progressMs = nowMs();
      if (nowMs() - loggedMs < 10_000) continue;
      loggedMs = nowMs();
      print(state);
    }
    if (unread.size > 0)
      this.#recordProblem('stuck', `the final read did not finish for: ${[...unread].join(', ')}`);
  }

  #recordProblem(rule: 'stuck' | 'diverged' | 'admitted', error: unknown): void {
    this.#plan.print(errorText(error));
    this.#env.history.add({ op: 'trouble', atMs: nowMs(), rule, text: errorText(error) });
  }
}
