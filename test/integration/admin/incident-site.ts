/* A cluster whose consumer groups are watched as `raftmq doctor` sees them. */
import { expect } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ConsumerGroupSummary, type Finding, type Producer } from '@raftmq/client';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { type ConsumerKind, type Member } from './incident-consumers.js';

export const COUNT = 8;
export const TAG = 'paid';
const DETECTION_MS = 120_000;
const OBSERVE_INTERVAL_MS = 500;

/** Holds back its waiters while it is closed. */
class Gate {
  #opened: Promise<void> = Promise.resolve();
  open = (): void => undefined;

  close(): void {
    this.#opened = new Promise((resolve) => (this.open = resolve));
  }

  readonly pass = (): Promise<void> => this.#opened;
}

/** What an operator sees at one time. */
export interface Observation {
  readonly summaries: readonly ConsumerGroupSummary[];
  /** With the notices. */
  readonly findings: readonly Finding[];
}

/** A cluster, and the follower to which its clients connect. */
export interface Site {
  readonly cluster: Cluster;
  readonly node: ClusterNode;
  readonly producer: Producer;
  /** The first observation that passes the test, or the last one at the timeout. */
  observe(passes: (observation: Observation) => boolean): Promise<Observation>;
}

export async function startSite(): Promise<Site> {
  const cluster = await startCluster({ replicas: 3 });
  const node = await cluster.follower();
  const read = async (): Promise<Observation> => {
    await sleep(OBSERVE_INTERVAL_MS);
    const { findings, notices } = await cluster.admin.cluster.diagnose({ consumers: true });
    const { items } = await cluster.admin.consumerGroups.summarize();
    return { summaries: items, findings: [...findings, ...notices] };
  };
  // All waiting groups share one observation.
  let last: Observation | undefined;
  let next: Promise<Observation> | undefined;
  const observe: Site['observe'] = async (passes) => {
    const endMs = Date.now() + DETECTION_MS;
    while (last === undefined || (!passes(last) && Date.now() < endMs))
      last = await (next ??= read().finally(() => (next = undefined)));
    return last;
  };
  return { cluster, node, observe, producer: await cluster.producer({ endpoints: node.grpc }) };
}

/** A consumer group of one kind, with its own topic. */
export class Group {
  readonly site: Site;
  readonly name: string;
  readonly kind: ConsumerKind;
  readonly gate = new Gate();
  isFailing = false;
  #members = 0;

  constructor(site: Site, name: string, kind: ConsumerKind) {
    this.site = site;
    this.name = name;
    this.kind = kind;
  }

  async create(): Promise<void> {
    const { name, kind } = this;
    const { cluster } = this.site;
    const fifo = kind.retry === 'in order' && name.includes('grpc');
    await cluster.createTopic(name, kind.isLite ? 'LITE' : 'NORMAL');
    await cluster.admin.consumerGroups.create({ name, fifo, maxAttempts: 1_000 });
  }

  join(changes: Partial<Member> = {}): Promise<() => unknown> {
    const { name, gate } = this;
    const { cluster, node } = this.site;
    return this.kind.start({
      cluster,
      node,
      name,
      clientId: `${name}@${this.#members++}`,
      filter: TAG,
      listener: () => gate.pass().then(() => !this.isFailing),
      ...changes,
    });
  }

  async send(): Promise<void> {
    const message = {
      topic: this.name,
      body: 'body',
      ...(this.kind.isLite ? { liteTopic: TAG } : { tag: TAG }),
    };
    await Promise.all(Array.from({ length: COUNT }, () => this.site.producer.send(message)));
  }

  /** Sends messages, and waits until the broker has counted their outcome. */
  async consumeSome(): Promise<void> {
    await this.send();
    const outcome = this.kind.retry === 'never' ? 'delivered' : 'succeeded';
    const hasConsumed = ({ summaries }: Observation): boolean =>
      summaries.some(({ name, lastMinute }) => name === this.name && lastMinute[outcome] >= COUNT);
    expect(hasConsumed(await this.site.observe(hasConsumed))).toBe(true);
  }
}

/** The findings and notices that name a consumer group. */
export function findingsAbout({ findings }: Observation, group: string): readonly Finding[] {
  return findings.filter(({ parameters }) =>
    (parameters['group'] ?? parameters['groups'] ?? '').split(', ').includes(group),
  );
}
