/* The retention settings of a run, and the invariant that they allow every trim in the committed log. */
import { isMqError, type Prng } from '@raftmq/base';
import { decodeCommand, isCommandMagic, type Command } from '@raftmq/broker/internal';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { type LogOracle } from '../../model/log-oracle.js';
import { type LoggedMessage } from '../../model/logged-message.js';
import { type BrokerScenario } from '../broker/broker-scenario.js';
import { type World } from '../world.js';
import { type StepFaults } from './steps.js';

const LARGE_DISK_BYTES = 2 ** 30;
const TWICE_STORED = ['delay', 'tx'];
const READS: readonly Command['kind'][] = [
  'deliver',
  'commit-offset',
  'open-queues',
  'reset-offsets',
];

export type RetentionSetup = ReturnType<typeof drawRetention>;

/** The log does not say why a topic was trimmed, so each run has only one cause. */
export function drawRetention({ unitMs, cluster }: BrokerScenario, random: Prng) {
  const cause = random.withProbability(0.5)
    ? 'purge'
    : random.pick(['age', 'size', 'disk', 'disk', 'disk', 'full disk'] as const);
  const ids = Array.from({ length: cluster.nodeCount }, (_, id) => id);
  const smallId = random.pick(ids);
  const isSmall = (id: number): boolean =>
    cause.endsWith('disk') && (id === smallId || random.withProbability(0.5));
  return {
    cause,
    settings: {
      retentionMs: cause === 'age' ? unitMs * random.pick([2, 6]) : 72 * 3_600_000,
      retentionBytes: cause === 'size' ? random.pick([8192, 32_768]) : 0,
      diskRetention: cause === 'full disk' ? ('all' as const) : ('consumed' as const),
    },
    /** By node id, the size of the disk as retention sees it. */
    disksBytes: ids.map((id) => (isSmall(id) ? random.pick([4096, 16_384]) : LARGE_DISK_BYTES)),
    /** The replicas with `diskRetention=all`, which the setting of another replica overrules. */
    overruledIds: ids.length === 3 && random.withProbability(0.5) ? [0, 1] : [],
  } as const;
}

interface RetentionCheckerOptions {
  readonly world: World;
  readonly faults: StepFaults;
  readonly oracle: LogOracle;
  /** The topics that an operator has asked to purge. */
  readonly purged: ReadonlySet<string>;
}

export class RetentionChecker {
  readonly setup: RetentionSetup;
  readonly #options: RetentionCheckerOptions;
  /** The topics that a consumer group has read at some time. */
  readonly #read = new Set<string>();
  /** Of each record, by its position. */
  readonly #sizesBytes = new Map<number, number>();
  /** The entry that recorded the settings of the last replica, which overrule those of the others. */
  #recordedAt = Infinity;

  constructor(setup: RetentionSetup, options: RetentionCheckerOptions) {
    this.setup = setup;
    this.#options = options;
  }

  /** A replica cannot obey settings that it has not learned, so its disk is large until then. */
  diskBytes(nodeId: number, appliedIndex: number): number {
    const { overruledIds, disksBytes } = this.setup;
    const isKnown = overruledIds.length === 0 || appliedIndex >= this.#recordedAt;
    return isKnown ? disksBytes[nodeId]! : LARGE_DISK_BYTES;
  }

  /** Takes the next committed entry, before the oracle. */
  committed(entry: Entry, results: readonly unknown[]): void {
    if (entry.type !== entryType.records) return;
    const { frame } = entry;
    for (let i = 0, at = ENTRY_HEADER_SIZE_BYTES; i < entry.recordCount; i++) {
      const sizeBytes = frame.readUInt32BE(at);
      if (isCommandMagic(frame.readUInt32BE(at + 4)) && !isMqError(results[i]))
        this.#command(entry, decodeCommand(frame, at, sizeBytes));
      this.#sizesBytes.set(entry.position + at, sizeBytes);
      at += sizeBytes;
    }
  }

  #command(entry: Entry, command: Command): void {
    const { world, oracle, purged } = this.#options;
    if (READS.includes(command.kind) && 'topic' in command) this.#read.add(command.topic as string);
    if (command.kind === 'merge-metadata')
      if (command.records.some(({ key }) => /^replica-retention\/.*\/2$/.test(key)))
        this.#recordedAt = Math.min(this.#recordedAt, entry.index);
    if (command.kind !== 'trim-topic' || purged.has(command.topic)) return;
    const topic = oracle.topics.get(command.topic);
    if (topic?.epoch !== command.topicEpoch) return;
    for (const message of topic.queues.flatMap((all, id) =>
      all.slice(0, command.startOffsets[id] ?? 0),
    )) {
      const objection = oracle.deletedAt(message) === Infinity && this.#objection(entry, message);
      if (!objection) continue;
      const { messageId, queueId, queueOffset } = message;
      return world.report(
        'trim-allowed',
        `entry ${entry.index} trims ${messageId} (offset ${queueOffset} of ${command.topic}/${queueId}), ${objection}`,
      );
    }
  }

  /** Why the message must be kept; null if it may be trimmed. */
  #objection(entry: Entry, message: LoggedMessage): string | null {
    const { cause, settings } = this.setup;
    if (cause === 'purge') return 'without a purge';
    this.#options.faults.count(`trim for ${cause}`);
    if (cause === 'age') {
      const ageMs = entry.storeTimestampMs - message.storeTimestampMs;
      return ageMs < settings.retentionMs ? `which is only ${ageMs} ms old` : null;
    }
    if (cause === 'size') {
      const laterBytes = Math.max(entry.position - message.position, this.#sizeFrom(message));
      return laterBytes < settings.retentionBytes ? `which only ${laterBytes} bytes follow` : null;
    }
    return cause === 'disk' ? this.#unconsumed(message) : null;
  }

  /** The size of a message and all later ones. A delayed or transactional message counts twice. */
  #sizeFrom({ position }: LoggedMessage): number {
    let sizeBytes = 0;
    for (const [name, { queues }] of this.#options.oracle.topics)
      for (const later of queues.flat())
        if (later.position >= position)
          sizeBytes +=
            this.#sizesBytes.get(later.position)! * (TWICE_STORED.includes(name) ? 2 : 1);
    return sizeBytes;
  }

  #unconsumed(message: LoggedMessage): string | null {
    const { oracle } = this.#options;
    const { topic, liteTopic, queueOffset } = message;
    if (liteTopic === null && !this.#read.has(topic)) return 'although no group has read its topic';
    const queueId = oracle.deliveryQueueOf(message);
    const queueIds = liteTopic === null ? oracle.deliveryQueues(topic) : [queueId];
    for (const group of oracle.groups.keys()) {
      if (queueIds.every((id) => oracle.delivery(group, topic, id) === null)) continue;
      if ((oracle.unconsumed(group, topic, queueId)?.queueOffset ?? Infinity) <= queueOffset)
        return `which ${group} has not consumed`;
    }
    return null;
  }
}
