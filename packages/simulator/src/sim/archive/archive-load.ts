/*
 * The `archive` workload: the `broker` workload, while the production code moves the log into archive
 * files, copies them between replicas, rewrites them and moves them to a bucket.
 *
 * Invariant of the faults: each record keeps an intact copy somewhere (copies.ts).
 */
import { errorText, isMqError } from '@raftmq/base';
import { type Entry } from '@raftmq/raft';
import { type BrokerHost } from '../broker/broker-application.js';
import { BrokerLoad } from '../broker/broker-load.js';
import { type BrokerScenario } from '../broker/broker-scenario.js';
import { type BrokerNode } from '../broker/client-network.js';
import { type Invariant } from '../cluster/invariants.js';
import { type LoadCounts, type Within } from '../cluster/load.js';
import { damagesLogs } from '../cluster/scenario.js';
import { LogDamage } from '../cluster/log-damage.js';
import { type DiskError } from '../disk.js';
import {
  ArchiveChecker,
  describeMessage,
  PARTS,
  type CommittedMessage,
} from './archive-checker.js';
import { drawArchiveSetup } from './archive-scenario.js';
import { Copies, describeRecord } from './copies.js';
import { FoundDamage } from './found-damage.js';
import { PartDamage } from './part-damage.js';
import { checkRead, mismatch, unrepaired } from './read-checks.js';
import { archiveOf, ReplicaArchive, type ArchiveSite } from './replica-archive.js';
import { drawRetention, RetentionChecker } from './retention-checker.js';
import { SimBucket } from './sim-bucket.js';
import { diskStep, StepFaults } from './steps.js';

export class ArchiveLoad extends BrokerLoad {
  readonly #site: ArchiveSite;
  readonly #scenario: BrokerScenario;
  readonly #fullUntilMs = new Map<BrokerNode, number>();
  readonly #damage: PartDamage;
  readonly #found: FoundDamage;
  /** By slave that is asked for a promotion: ends the history of its master. */
  readonly #promotions = new Map<ReplicaArchive | null, () => void>();
  #logDamage: LogDamage | null = null;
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
    const nodes = (): readonly BrokerNode[] => this.#nodes;
    const checker = new ArchiveChecker(world, this.watch.oracle, bucket.objects, nodes);
    const freeBytes = (node: BrokerNode): number =>
      world.nowMs < (this.#fullUntilMs.get(node) ?? 0) ? 0 : setup.freeBytes;
    const copies = new Copies(checker, bucket, nodes);
    const retention = new RetentionChecker(drawRetention(scenario, parent.fork('retention')), {
      ...shared,
      oracle: this.watch.oracle,
      purged: checker.purged,
    });
    this.#site = { ...shared, setup, retention, checker, bucket, copies, freeBytes, nodes };
    this.#damage = new PartDamage(this.#site);
    this.#found = new FoundDamage(this.#site);
  }

  override get counts(): LoadCounts {
    return { ...super.counts, coverage: this.#site.faults.coverage };
  }

  /** A slave may be promoted while it awaits a snapshot; `confirmed-survives` covers that. */
  get invariants(): readonly Invariant[] {
    return this.#scenario.cluster.pair === undefined ? [this.#site.checker.installs] : [];
  }

  override host(id: number): BrokerHost {
    const host = super.host(id);
    host.openArchive = (parts) => ReplicaArchive.open(this.#site, this.#nodes[id]!, parts);
    host.allowDiskLoss = () => this.#allowDiskLoss(this.#nodes[id]!);
    host.allowLogLoss = (...loss) => this.#allowLogLoss(this.#nodes[id]!, ...loss);
    return host;
  }

  override start(nodes: readonly BrokerNode[]): void {
    this.#nodes = nodes;
    const { world, random } = this.#site;
    if (damagesLogs(this.#scenario.cluster))
      this.#logDamage = new LogDamage(world, random.fork('log damage'), nodes);
    for (const node of nodes) {
      node.disk.perform = (label, effect) => this.#perform(node, label, effect);
      node.disk.onStart = (label) => {
        // A promotion begins with the deletion of the files that are ahead of the slave's log.
        if (/^unlink .*archive/.test(label)) this.#promotions.get(archiveOf(node))?.();
        if (/^unlink .*(commitlog\/\d+(\.idx)?|\.data)$/.test(label))
          this.#damage.checkCopies('keeps-live-messages', `"${label}"`, node);
      };
    }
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
    this.#site.retention.committed(entry, results);
    super.committed(entry, results);
    checker.committed(entry, results);
    for (const { add } of checker.changes.slice(known).map(({ command }) => command))
      if (add === null) faults.count('files dropped');
      else if (add.location !== '') faults.count('file moved to the bucket');
  }

  override lostBehind(index: number): void {
    const { world, checker } = this.#site;
    const { oracle, sends } = this.watch;
    const isStored = (id: string): boolean =>
      oracle.places(id).length +
        oracle.timers.of(id).length +
        oracle.transactions.of(sends.known(id)!.topic, id).length >
      0;
    super.lostBehind(index);
    checker.lostBehind(index);
    const lost = [...sends.confirmedIds].find((id) => !isStored(id));
    if (lost !== undefined)
      world.report(
        'confirmed-survives',
        `the promotion loses ${lost}, which the master has confirmed`,
      );
  }

  promote(slave: BrokerNode, begins: () => void): void {
    const { world, faults } = this.#site;
    const archive = archiveOf(slave)!;
    const begun = (): void => {
      if (!this.#promotions.delete(archive)) return;
      begins();
      faults.count('promotion');
      // The slave cannot know of damage that no replica has reported.
      this.#damage.checkCopies('confirmed-survives', 'the promotion', slave, () => true);
    };
    if (this.#promotions.has(archive)) return;
    this.#promotions.set(archive, begun);
    // A power loss has interrupted the promotion, and the slave cannot tell what its torn entry was.
    // The invariants still allow no loss.
    const isRepeated = this.#nodes.some(({ isReplaced }) => isReplaced);
    const isForced = isRepeated && slave.driver!.status().recovery === 'log-unverified';
    archive
      .promote(begun, isForced)
      .catch((error: unknown) => {
        if (isMqError(error)) faults.count('promotion refused');
        else world.report('no-crash', String((error as Error).stack));
      })
      .finally(() => this.#promotions.delete(archive));
  }

  isPromoting(slave: BrokerNode): boolean {
    return this.#promotions.has(archiveOf(slave));
  }

  override async finish(leader: () => BrokerNode | null, within: Within): Promise<string | null> {
    const { world, unitMs } = this.#site;
    const undone = await super.finish(leader, within);
    if (undone !== null) {
      const damage = unrepaired(this.#site);
      if (damage !== null) world.violate('repaired-without-operator', `${damage}, and ${undone}`);
      return `${undone} (archive: ${mismatch(this.#site) ?? 'complete'})`;
    }
    let checkAtMs = 0;
    await within(() => {
      if (world.nowMs < checkAtMs) return false;
      checkAtMs = world.nowMs + unitMs;
      return (unrepaired(this.#site) ?? mismatch(this.#site)) === null;
    });
    const damage = unrepaired(this.#site);
    if (damage !== null) world.violate('repaired-without-operator', damage);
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
    const isLive = ({ logged }: CommittedMessage): boolean =>
      this.watch.oracle.deletedAt(logged) === Infinity;
    await Promise.all(
      this.#nodes.map(async (node) => {
        for (const message of this.#site.checker.live())
          // Retention goes on meanwhile.
          if (isLive(message) && !(await checkRead(this.#site, node, message)) && isLive(message))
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
    if (node.isReplaced) effect();
    else if (step === 'delete segment') checker.checkSegmentDeletion(node, label, effect);
    else if (step?.startsWith('delete') === true) checker.checkDeletion(node, label, effect);
    else effect();
    if (/^truncate .*commitlog/.test(label) && !node.isReplaced)
      this.#damage.checkCopies('keeps-live-messages', `"${label}"`, node);
    if (step?.startsWith('fetch: rename') === true) checker.checkFetched(node, label);
    if (step !== undefined) faults.after(step, node);
    return null;
  }

  #tick(): void {
    const { world, random, faults, bucket, copies, setup, unitMs } = this.#site;
    world.schedule(unitMs * random.next(), null, 'archive tick', () => {
      this.#tick();
      const lost = copies.findLost();
      if (lost !== undefined)
        world.violate('keeps-live-messages', `no copy of ${describeRecord(lost)} is left`);
      this.#found.check();
      const leader = this.#nodes.find(({ role }) => role.writable);
      const victim = leader && random.withProbability(0.3) ? leader : random.pick(this.#nodes);
      const untilMs = world.nowMs + unitMs * 5 * random.next();
      if (faults.strikes(0.04)) bucket.downUntilMs = untilMs;
      if (faults.strikes(0.04)) this.#fullUntilMs.set(victim, untilMs);
      if (faults.strikes(0.02)) bucket.fullUntilMs = untilMs;
      if (faults.strikes(0.05)) this.#hangObject();
      if (faults.strikes(0.01)) this.#damage.wipeBucket();
      if (setup.scattersDamage && faults.strikes(0.2)) this.#damage.scatter();
      if (faults.strikes(setup.damageProbability)) this.#damage.strike();
      if (this.#logDamage !== null && faults.strikes(0.15)) this.#damageLog(victim);
      if (faults.strikes(0.06)) this.#wipe(victim);
      for (const node of this.#nodes)
        world.schedule(0, node.simProcess, 'probe', () => {
          if (!node.serving || node.isReplaced) return;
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
      archiveOf(leader)!.proposeStale(random.pick(checker.changes).command);
    if (this.#site.retention.setup.cause !== 'purge' || !faults.strikes(setup.purgeProbability / 2))
      return;
    const fraction = random.pick([0.3, 0.7, 1]);
    const beforeMs = random.pick([Infinity, clock.wallMs() - unitMs * 15 * random.next()]);
    for (const name of this.watch.oracle.topics.keys()) {
      if (!random.withProbability(fraction)) continue;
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

  #hangObject(): void {
    const { world, random, checker, bucket, faults, unitMs } = this.#site;
    const files = [...checker.listed.values()].filter(({ location }) => location !== '');
    if (files.length === 0) return;
    const path = `${random.pick(files).location}.${random.pick([...PARTS, 'data'])}`;
    const lengthMs = unitMs * 15 * random.next();
    world.note(null, `${path} hangs for ${lengthMs.toFixed(0)} ms`);
    faults.count('object hangs');
    bucket.hangsUntilMs.set(
      path,
      Math.max(bucket.hangsUntilMs.get(path) ?? 0, world.nowMs + lengthMs),
    );
  }

  #damageLog(node: BrokerNode): void {
    const { faults, unitMs } = this.#site;
    const wasUp = node.simProcess !== null;
    this.#logDamage!.anywhere(node, true);
    if (wasUp && node.simProcess === null) faults.bootAfter(node, unitMs / 2);
  }

  /**
   * An entry needs a copy in another log until its records are archived and its effects are in a
   * snapshot, because every state store may be lost at any time.
   */
  #allowLogLoss(
    node: BrokerNode,
    entries: readonly Entry[],
    isReplicated: (entry: Entry) => boolean,
  ): boolean {
    const { checker, copies, faults } = this.#site;
    // The other copies are about to be given up, and no replica could notice this damage in time.
    const isDiscarding = (one: BrokerNode): boolean => archiveOf(one)?.isDiscardingLog === true;
    if (this.isPromoting(node) || this.#nodes.some(isDiscarding)) return false;
    const savedIndex = Math.max(
      ...this.#nodes
        .filter((one) => one === node || one.role.writable)
        .map(({ application }) => application?.snapshotIndex ?? 0),
    );
    const isSaved = (entry: Entry): boolean =>
      checker.isArchived(entry) && entry.index <= savedIndex;
    const isAllowed =
      entries.every((entry) => isSaved(entry) || isReplicated(entry)) &&
      copies.areEnough({ node, entries });
    if (isAllowed) faults.count('log damaged');
    return isAllowed;
  }

  /** Whether a fault may destroy all files of a node. If so, it must. */
  #allowDiskLoss(node: BrokerNode): boolean {
    const { checker, copies } = this.#site;
    const others = this.#nodes.filter((other) => other !== node);
    const isAllowed =
      checker.entries.every(
        (entry) => checker.isArchived(entry) || others.some((other) => other.keeps(entry)),
      ) && copies.areEnough({ node });
    if (isAllowed) checker.wiped(node);
    return isAllowed;
  }

  /** The operator of a pair replaces the disk of a master, because that takes a promotion. */
  #wipe(node: BrokerNode): void {
    const { faults, checker, setup, unitMs } = this.#site;
    const others = this.#nodes.filter((other) => other !== node);
    const isSafe =
      checker.listed.size > 0 &&
      setup.wipesDisks &&
      others.every((other) => other.takesPart && other.hasState) &&
      (others.length > 1 || others[0]!.role.writable);
    if (!isSafe || !this.#allowDiskLoss(node)) return;
    faults.count('disk wiped');
    node.replaceDisk();
    faults.bootAfter(node, unitMs / 2);
  }
}
