import { isMqError, MqError, type Logger } from '@raftmq/base';
import { type GroupConfig, type TopicConfig } from '../../messaging.js';
import { type Command } from '../../state/commands/index.js';
import { type PutTopic } from '../../state/commands/topics.js';
import {
  decodeClusterGroup,
  decodeClusterTopic,
  encodeClusterTopic,
} from '../../state/tables/config-codec.js';
import {
  type MetadataRecord,
  type MetadataRow,
  type MetadataTable,
  pendingWork,
} from '../../state/tables/metadata-table.js';
import { type Tables } from '../../state/tables/tables.js';
import { type RecordsProposer } from '../common/proposals.js';
import { newRecord } from '../placement/placement-records.js';

export interface ClusterMetadataOptions {
  readonly tables: Tables;
  readonly proposer: RecordsProposer;
  readonly logger: Logger;
  readonly groupDeleted: (group: string) => void;
}

/** Names that are followed in one entry. */
const NAMES_PER_ENTRY = 200;

/**
 * What this broker group shares with the others of its cluster. It takes their records, and then makes, changes and deletes
 * its own topics and consumer groups until they are like these. At the leader only.
 */
export class ClusterMetadata {
  readonly #options: ClusterMetadataOptions;
  #shrinkRefusal: () => Promise<MqError | null> = () => Promise.resolve(null);
  #published: () => void = () => undefined;

  constructor(options: ClusterMetadataOptions) {
    this.#options = options;
  }

  /** @param refusal why some replica could not follow when a topic gets fewer queues; null = all can */
  askBeforeShrinking(refusal: () => Promise<MqError | null>): void {
    this.#shrinkRefusal = refusal;
  }

  /** @throws MqError PRECONDITION_FAILED while no topic may get fewer queues */
  async needShrinking(): Promise<void> {
    const refusal = await this.#shrinkRefusal();
    if (refusal !== null) throw refusal;
  }

  /** To read. */
  get table(): MetadataTable {
    return this.#options.tables.metadata;
  }

  /** Begins to share; only when all replicas of the group can read it. @param joined this broker group may serve */
  async open(brokerGroup: string, joined: boolean): Promise<void> {
    await this.#options.proposer.command({ kind: 'open-metadata', brokerGroup, joined });
  }

  /** Takes records of another broker group, and follows them. */
  async merge(records: readonly MetadataRecord[], forgotten: number): Promise<void> {
    await this.#options.proposer.command({ kind: 'merge-metadata', records, forgotten });
    await this.follow();
  }

  /**
   * Writes a record that no broker group has to follow. @param value null = deleted
   * @throws MqError PRECONDITION_FAILED before this broker group serves, and when another change came first
   */
  async put(key: string, value: Buffer | null): Promise<void> {
    const { table } = this;
    if (!table.joined)
      throw new MqError(
        'PRECONDITION_FAILED',
        'this broker group has not joined its cluster yet; see "raftmq doctor"',
      );
    await this.merge([newRecord(table, key, value)], 0);
    if (table.value(key)?.toString('hex') !== value?.toString('hex'))
      throw new MqError(
        'PRECONDITION_FAILED',
        `somebody changed ${key} at the same time; try again`,
      );
  }

  /** @param published is told when there are records that other broker groups wait for */
  watch(published: () => void): void {
    this.#published = published;
  }

  /** Takes records that this leader made, and has them passed on at once. */
  async publish(records: readonly MetadataRecord[]): Promise<void> {
    if (records.length === 0) return;
    await this.merge(records, 0);
    this.#published();
  }

  /** Resolves when all that was proposed before is applied. */
  async settle(): Promise<void> {
    await this.#options.proposer.command({ kind: 'merge-metadata', records: [], forgotten: 0 });
  }

  /** Does what is pending, as far as that is possible now. */
  async follow(): Promise<void> {
    const shrinks = (row: MetadataRow): boolean => this.#shrinks(row);
    const mayShrink =
      [...this.table.pending].some(shrinks) && (await this.#shrinkRefusal()) === null;
    const rows = [...this.table.pending];
    for (let at = 0; at < rows.length; at += NAMES_PER_ENTRY) {
      // Decided and proposed in one go: what clients were told by then is part of it, what they do next comes behind it.
      const part = rows
        .slice(at, at + NAMES_PER_ENTRY)
        .filter((row) => this.table.pending.has(row) && (mayShrink || !shrinks(row)));
      const commands = part.flatMap((row) => this.#stepsOf(row));
      if (commands.length === 0) continue;
      const { proposer, logger, groupDeleted } = this.#options;
      const results = await proposer.propose(commands.map((command) => ({ command })));
      commands.forEach((command, i) => {
        const result = results[i];
        if (command.kind === 'delete-group') groupDeleted(command.name);
        if (isMqError(result))
          logger.warn(
            { error: result.message },
            'a change that was made at another broker group waits here',
          );
      });
    }
  }

  /** Whether the topic here has more queues than its record says. */
  #shrinks({ record: { key, value }, pending }: MetadataRow): boolean {
    const isRecreated = pending === pendingWork.REBUILD_ADVICE;
    if (value === null || isRecreated || !key.startsWith('topic/')) return false;
    const { topic } = decodeClusterTopic(value);
    return topic.queues < (this.#options.tables.topics.get(topic.name)?.config.queues ?? 0);
  }

  #stepsOf({ record, pending }: MetadataRow): readonly Command[] {
    const { key, value } = record;
    const name = key.slice(key.indexOf('/') + 1);
    const isTopic = key.startsWith('topic/');
    const clear: Command = { kind: isTopic ? 'delete-topic' : 'delete-group', name, reach };
    if (value === null) return [clear];
    const first = pending === pendingWork.REBUILD_ADVICE ? [clear] : [];
    const { tables } = this.#options;
    if (!isTopic) return [...first, putGroup(decodeClusterGroup(value))];
    const local = first.length > 0 ? undefined : tables.topics.get(name)?.config;
    const { topic, brokerGroups } = decodeClusterTopic(value);
    const isHere = brokerGroups?.includes(this.table.brokerGroup) ?? true;
    if (local === undefined) return isHere ? [...first, putTopic(topic)] : [clear];
    const isLite = topic.type === 'LITE' || local.type === 'LITE';
    const queues = isLite ? local.queues : topic.queues;
    const put = {
      ...putTopic({ ...topic, queues }),
      ...(queues < local.queues ? { mayShrink: true } : {}),
    };
    // There are messages in queues that the others do not know of: they have to hear of them.
    if (isHere) return [put];
    const records = [alsoAt(record, this.table.brokerGroup, put.topic)];
    return [{ kind: 'merge-metadata', records, forgotten: 0 }, put];
  }
}

/**
 * The record of a topic with one more broker group in it: newer than that, and older than whatever somebody changed since.
 * @param topic left out: as the record has it
 */
export function alsoAt(
  record: MetadataRecord,
  brokerGroup: string,
  topic?: TopicConfig,
): MetadataRecord {
  const known = decodeClusterTopic(record.value!);
  const brokerGroups = [...(known.brokerGroups ?? []), brokerGroup].sort();
  const { version } = record;
  return {
    ...record,
    version: { ...version, brokerGroup: `${version.brokerGroup}+${brokerGroup}` },
    value: encodeClusterTopic({ topic: topic ?? known.topic, brokerGroups }),
  };
}

const reach = 'followed';

function putTopic(topic: TopicConfig): PutTopic {
  return { kind: 'put-topic', topic, ifMissing: false, reach };
}

function putGroup(group: GroupConfig): Command {
  return { kind: 'put-group', group, ifMissing: false, reach };
}
