import { type Prng } from '@raftmq/base';
import { type BrokerNode } from '../broker/client-network.js';
import { type World } from '../world.js';

const writing = <W extends string>(writer: W) =>
  [
    `${writer}: write data`,
    `${writer}: sync data`,
    `${writer}: rename data`,
    `${writer}: write index`,
    `${writer}: sync index`,
    `${writer}: rename index`,
    `${writer}: sync directory`,
  ] as const;

/** The steps of the archive after which the simulator interrupts a replica. */
export const ARCHIVE_STEPS = [
  'job: start',
  ...writing('job'),
  'propose',
  'apply',
  'checkpoint',
  'peer: serve',
  'peer: receive',
  ...writing('fetch'),
  'delete segment',
  'delete data',
  'delete index',
  'bucket: start upload',
  'bucket: write data',
  'bucket: write index',
  'bucket: read',
  'bucket: delete data',
  'bucket: delete index',
] as const;
export type Step = (typeof ARCHIVE_STEPS)[number];

/** The other things that enough runs must include. */
export const ARCHIVE_EVENTS = [
  'file archived',
  'file rewritten',
  'files merged',
  'file regenerated',
  'file downloaded',
  'files dropped',
  'file moved to the bucket',
  'handover',
  'stale proposal',
  'file damaged',
  'object damaged',
  'object hangs',
  'no intact data part',
  'no intact index part',
  'log damaged',
  'promotion',
  'promotion refused',
  'disk wiped',
  'disk error',
  'disk full',
  'bucket error',
  'archived read',
  'unavailable read',
  'trim for age',
  'trim for size',
  'trim for disk',
  'trim for full disk',
  'topic refused',
] as const;

/** The step that an operation of a `SimDisk` is, if any. */
export function diskStep(label: string, jobName: string | null): Step | undefined {
  if (label === 'kv sync') return 'checkpoint';
  if (/^unlink \S+commitlog\/\d+$/.test(label)) return 'delete segment';
  if (!label.includes('/archive')) return undefined;
  const [, operation, part, suffix] = /^(\S+) [^.]+\.?(\w*)(\S*)/.exec(label)!;
  const action = operation === 'sync-dir' ? 'sync directory' : `${operation} ${part}`;
  const isOfJob = jobName !== null && (part === '' || label.includes(`/${jobName}.`));
  const name =
    operation === 'unlink' ? `delete ${part}${suffix}` : `${isOfJob ? 'job' : 'fetch'}: ${action}`;
  return ARCHIVE_STEPS.find((step) => step === name);
}

/** Counts the steps of the archive, and aims faults at them. */
export class StepFaults {
  /** By step, by event, and by `<fault> after <step>`. */
  readonly coverage: Record<string, number> = {};
  isActive = true;
  readonly #world: World;
  readonly #random: Prng;
  readonly #unitMs: number;
  /** Each is hit once, so that the frequent steps do not take all the faults. */
  readonly #targets: Set<Step>;
  #quietUntilMs = 0;

  constructor(world: World, random: Prng, unitMs: number) {
    this.#world = world;
    this.#random = random;
    this.#unitMs = unitMs;
    const fraction = random.pick([0.1, 0.3, 0.5]);
    this.#targets = new Set(ARCHIVE_STEPS.filter(() => random.withProbability(fraction)));
  }

  count(name: Step | (typeof ARCHIVE_EVENTS)[number] | `${string} after ${Step}`): void {
    this.coverage[name] = (this.coverage[name] ?? 0) + 1;
  }

  /** Whether a fault with this probability happens now. */
  strikes(probability: number): boolean {
    return this.isActive && this.#random.withProbability(probability);
  }

  /** Call it from an event of the world, while no code of the node runs: the process may end. */
  after(step: Step, node: BrokerNode): void {
    const world = this.#world;
    const random = this.#random;
    const unitMs = this.#unitMs;
    this.count(step);
    const isDue = this.#targets.has(step) && world.nowMs >= this.#quietUntilMs;
    // Few uploads and deletions of objects happen before the faults end.
    const probability = /^bucket: (write|delete)/.test(step) ? 0.8 : 0.25;
    if (!isDue || node.simProcess === null || !this.strikes(probability)) return;
    const fault = random.pick(['kill', 'power loss', 'power loss', 'stop', 'pause'] as const);
    const lengthMs = unitMs * random.next() * (fault === 'pause' ? 5 : random.pick([0.2, 1, 4]));
    this.#targets.delete(step);
    this.#quietUntilMs = world.nowMs + lengthMs + unitMs;
    this.count(`${fault} after ${step}`);
    world.note(node.id, `${fault} after ${step}`);
    if (fault === 'pause') return node.pause(lengthMs);
    if (fault === 'stop') node.stopCleanly();
    else if (fault === 'kill') node.kill();
    else node.powerLoss();
    this.bootAfter(node, lengthMs);
  }

  /** Also waits for the end of a clean stop. */
  bootAfter(node: BrokerNode, delayMs: number): void {
    this.#world.schedule(delayMs, null, 'repair', () => {
      if (node.simProcess === null) node.boot();
      else if (!node.serving) this.bootAfter(node, this.#unitMs / 4);
    });
  }
}
