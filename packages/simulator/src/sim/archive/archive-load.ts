/*
 * The `archive` workload: the `broker` workload, while the production code moves the log into archive
 * files, copies them between replicas, rewrites them and moves them to a bucket.
 *
 * Invariant: a fault destroys data only while another replica has every archived message.
 */
import { errorText } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { type BrokerHost } from '../broker/broker-application.js';
import { BrokerLoad } from '../broker/broker-load.js';
import { type BrokerScenario } from '../broker/broker-scenario.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type LoadCounts, type Within } from '../cluster/load.js';
import { type DiskError } from '../disk.js';
import { ArchiveChecker, describeMessage, partPath, PARTS } from './archive-checker.js';
import { drawArchiveSetup } from './archive-scenario.js';
import { checkRead, mismatch } from './read-checks.js';
import { archiveOf, ReplicaArchive, type ArchiveSite } from './replica-archive.js';
import { SimBucket } from './sim-bucket.js';
import { diskStep, StepFaults } from './steps.js';

export class ArchiveLoad extends BrokerLoad {
  readonly #site: ArchiveSite;
  readonly #scenario: BrokerScenario;
  readonly #fullUntilMs = new Map<BrokerNode, number>();
  #nodes: readonly BrokerNode[] = [];

  constructor(...options: ConstructorParameters<typeof BrokerLoad>) {
    super(...options);
    const [world, parent, scenario] = options;
    const { unitMs } = (this.#scenario = scenario);
    const random = parent.fork('archive');
    const setup = drawArchiveSetup(scenario, random);
    const faults = new StepFaults(world, random.fork('steps'), unitMs);
    const shared = { world, random, unitMs, faults };
    const bucket: SimBucket = new SimBucket({
      ...shared,
      isListed: (location) => [...checker.listed.values()].some((one) => one.location === location),
    });
    const checker = new ArchiveChecker(world, this.watch.oracle, bucket.objects);
    const freeBytes = (node: BrokerNode): number =>
      world.nowMs < (this.#fullUntilMs.get(node) ?? 0) ? 0 : setup.freeBytes;
    this.#site = { ...shared, setup, checker, bucket, freeBytes, nodes: () => this.#nodes };
  }

  override get counts(): LoadCounts {
    return { ...super.counts, coverage: this.#site.faults.coverage };
  }

  override host(id: number): BrokerHost {
    const host = super.host(id);
    host.openArchive = (parts) => ReplicaArchive.open(this.#site, this.#nodes[id]!, parts);
    host.allowDiskLoss = () => this.#allowLoss(this.#nodes[id]!);
    return host;
  }

  override start(nodes: readonly BrokerNode[]): void {
    this.#nodes = nodes;
    for (const node of nodes)
      node.disk.perform = (label, effect) => this.#perform(node, label, effect);
    super.start(nodes);
    this.#tick();
  }

  override stop(): void {
    this.#site.faults.isActive = false;
    this.#fullUntilMs.clear();
    super.stop();
  }

  override committed(entry: Entry, results: readonly unknown[]): void {
    const { checker, faults } = this.#site;
    const known = checker.changes.length;
    super.committed(entry, results);
    checker.committed(entry, results);
    for (const { add } of checker.changes.slice(known))
      if (add === null) faults.count('files dropped');
      else if (add.location !== '') faults.count('file moved to the bucket');
  }

  override async finish(leader: () => BrokerNode | null, within: Within): Promise<string | null> {
    const { world, unitMs } = this.#site;
    const undone = await super.finish(leader, within);
    if (undone !== null) return `${undone} (archive: ${mismatch(this.#site) ?? 'complete'})`;
    let checkAtMs = 0;
    await within(() => {
      if (world.nowMs < checkAtMs) return false;
      checkAtMs = world.nowMs + unitMs;
      return mismatch(this.#site) === null;
    });
    const problem = mismatch(this.#site);
    if (problem !== null) world.violate('matches-catalog', problem);
    let isRead = false;
    this.#readAll().then(
      () => (isRead = true),
      (error: unknown) => world.report('reads-match-log', errorText(error)),
    );
    await within(() => isRead);
    return isRead ? null : 'the archive was not read';
  }

  async #readAll(): Promise<void> {
    await Promise.all(
      this.#nodes.map(async (node) => {
        for (const message of this.#site.checker.live())
          if (!(await checkRead(this.#site, node, message)))
            throw new Error(`n${node.id} cannot read ${describeMessage(message)} after the faults`);
      }),
    );
  }

  #perform(node: BrokerNode, label: string, effect: () => void): DiskError['code'] | null {
    const { faults, checker, freeBytes } = this.#site;
    const jobName = (node.application?.archive as ReplicaArchive | undefined)?.jobName ?? null;
    const step = diskStep(label, jobName);
    if (step?.includes(': write') === true && freeBytes(node) === 0) {
      faults.count('disk full');
      return 'ENOSPC';
    }
    if (step !== undefined && node.serving && label.includes('/archive') && faults.strikes(0.005)) {
      faults.count('disk error');
      return 'EIO';
    }
    if (step === 'delete segment') checker.checkSegmentDeletion(node, this.#nodes, label, effect);
    else if (step?.startsWith('delete') === true) checker.checkDeletion(node, label, effect);
    else effect();
    if (step?.startsWith('fetch: rename') === true) checker.checkFetched(node, label);
    if (step !== undefined) faults.after(step, node);
    return null;
  }

  #tick(): void {
    const { world, random, faults, bucket, unitMs } = this.#site;
    world.schedule(unitMs * random.next(), null, 'archive tick', () => {
      this.#tick();
      const leader = this.#nodes.find(({ role }) => role.writable);
      const victim = leader && random.withProbability(0.3) ? leader : random.pick(this.#nodes);
      const untilMs = world.nowMs + unitMs * 5 * random.next();
      if (faults.strikes(0.04)) bucket.downUntilMs = untilMs;
      if (faults.strikes(0.04)) this.#fullUntilMs.set(victim, untilMs);
      if (faults.strikes(0.08)) this.#damage(victim);
      if (faults.strikes(0.06)) this.#wipe(victim);
      for (const node of this.#nodes)
        world.schedule(0, node.simProcess, 'probe', () => {
          if (!node.serving) return;
          if (node.role.writable) this.#operate(node);
          this.#probe(node);
        });
    });
  }

  /** Purges topics, and repeats old changes of the catalog. */
  #operate(leader: BrokerNode): void {
    const { random, faults, checker, setup, unitMs } = this.#site;
    const { messaging, clock } = leader.application!;
    if (checker.changes.length > 0 && faults.strikes(0.05))
      archiveOf(leader)!.proposeStale(random.pick(checker.changes));
    if (!faults.strikes(setup.purgeProbability / 2)) return;
    const share = random.pick([0.3, 0.7, 1]);
    const beforeMs = random.pick([Infinity, clock.wallMs() - unitMs * 15 * random.next()]);
    for (const name of this.watch.oracle.topics.keys()) {
      if (!random.withProbability(share)) continue;
      checker.purged.add(name);
      messaging.retention.purge(name, beforeMs, false).catch(() => undefined);
    }
  }

  #probe(node: BrokerNode): void {
    const { checker, random } = this.#site;
    const { appliedIndex, stateMachine } = node.application!;
    // After a snapshot install, the ConsumeQueues are incomplete and the replica serves no reads.
    if (stateMachine.appliedIndex < appliedIndex) return;
    const known = checker.live().filter(({ logged }) => logged.index <= appliedIndex);
    for (let i = 0; i < Math.min(2, known.length); i++)
      void checkRead(this.#site, node, random.pick(known));
  }

  /** Whether a fault may destroy one file of a node, or all files. If so, it must. */
  #allowLoss(victim: BrokerNode, name?: string): boolean {
    const { checker } = this.#site;
    if (!this.#nodes.some((node) => node !== victim && checker.isComplete(node))) return false;
    checker.destroyed(victim, name);
    return true;
  }

  #damage(node: BrokerNode): void {
    const { world, random, checker, faults } = this.#site;
    const files = [...checker.listed.values()].slice(random.pick([0, -1]));
    if (files.length === 0) return;
    const { name } = random.pick(files);
    const path = partPath(node, name, random.pick(PARTS));
    const inode = node.disk.directory.inode(path);
    if (inode === null || inode.sizeBytes === 0 || !this.#allowLoss(node, name)) return;
    const at = random.integer(0, inode.sizeBytes - 1);
    const kind = random.pick(['flipped', 'flipped', 'unreadable', 'truncated', 'deleted']);
    world.note(node.id, `${path} is ${kind} at ${at}`);
    faults.count('file damaged');
    if (kind === 'flipped') inode.corrupt(Buffer.of(inode.read(at, 1)[0]! ^ 1), at);
    else if (kind === 'unreadable') inode.makeUnreadable(at);
    else if (kind === 'truncated') inode.cutOff(at);
    else node.disk.directory.unlink(path);
  }

  #wipe(node: BrokerNode): void {
    const { faults, checker, unitMs } = this.#site;
    const isSafe =
      checker.listed.size > 0 &&
      this.#scenario.cluster.faults.includes('old-copy') &&
      this.#nodes.every((other) => other === node || (other.takesPart && other.hasState));
    if (!isSafe || !this.#allowLoss(node)) return;
    faults.count('disk wiped');
    node.nodeConfig.isEmpty = true;
    node.restore(new Map());
    node.nodeConfig.isEmpty = false;
    faults.bootAfter(node, unitMs / 2);
  }
}
