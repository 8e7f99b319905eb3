import { isMqError } from '@raftmq/base';
import { isNewer, type MetadataRecord, type MetadataVersion } from '@raftmq/broker-store/schema';
import {
  decodeCommand,
  isCommandMagic,
  type Command,
  type MetadataTable,
} from '@raftmq/broker/internal';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';

/** The newest user change of a topic or consumer group. */
interface Change {
  readonly version: MetadataVersion;
  /** The last deletion that it came after. */
  readonly deletion: MetadataVersion | null;
  /** Null = deleted. */
  readonly value: Buffer | null;
}

/** The state of the logs when a topic or consumer group was deleted. */
interface Deletion {
  readonly version: MetadataVersion;
  /** Last entry of each log, by broker group. */
  readonly logEnds: ReadonlyMap<string, number>;
}

/**
 * The expected cluster metadata: the newest user change at any broker group wins. Changes that
 * broker groups make to synchronize with each other do not count.
 */
export class MetadataOracle {
  readonly #changes = new Map<string, Change>();
  /** The newest change made at each broker group, by broker group and key. */
  readonly #ownChanges = new Map<string, MetadataVersion>();
  readonly #deletions = new Map<string, Deletion[]>();
  /** Keys by broker group: a change gets its version only when the metadata there is open. */
  readonly #withoutVersion = new Map<string, string[]>();
  readonly #logEnds = new Map<string, number>();

  /** Called with the next entry of a broker group's log, and the metadata after that entry. */
  committed(
    brokerGroup: string,
    entry: Entry,
    results: readonly unknown[],
    table: MetadataTable,
  ): void {
    this.#logEnds.set(brokerGroup, entry.index);
    const keys = this.#withoutVersion.get(brokerGroup) ?? [];
    this.#withoutVersion.set(brokerGroup, keys);
    commandsOf(entry).forEach((command, i) => {
      const key = command === null || isMqError(results[i]) ? null : changedKey(command);
      if (key !== null) keys.push(key);
      if (command?.kind !== 'merge-metadata') return;
      // With several broker groups, a deletion is a tombstone of the broker group that was asked.
      for (const record of command.records) {
        const isOwn = record.value === null && record.version.brokerGroup === brokerGroup;
        if (
          isOwn &&
          /^(topic|group)\//.test(record.key) &&
          table.row(record.key)?.index === entry.index
        )
          keys.push(record.key);
      }
    });
    if (!table.isOpen) return;
    for (const key of keys.splice(0)) {
      const record = table.row(key)?.record;
      if (record !== undefined) this.#changed(brokerGroup, record);
    }
  }

  /** By key, ascending. */
  get changes(): readonly (readonly [key: string, change: Change])[] {
    return [...this.#changes].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /**
   * @returns the log index after which the current topic or group must have been created, because
   *   its name was deleted before; 0 = no constraint
   */
  createdAfter(brokerGroup: string, key: string): number {
    const deletion = this.#changes.get(key)?.deletion ?? null;
    const known = this.#deletions.get(key)?.find(({ version }) => isSame(version, deletion));
    if (known === undefined) return 0;
    // A concurrent change in this broker group wins over the deletion.
    if (isNewer(this.#ownChanges.get(`${brokerGroup}/${key}`) ?? null, known.version)) return 0;
    return known.logEnds.get(brokerGroup) ?? 0;
  }

  #changed(brokerGroup: string, { key, version, deletion, value }: MetadataRecord): void {
    this.#ownChanges.set(`${brokerGroup}/${key}`, version);
    if (isNewer(version, this.#changes.get(key)?.version ?? null))
      this.#changes.set(key, { version, deletion, value });
    if (value !== null) return;
    const deletions = this.#deletions.get(key) ?? [];
    this.#deletions.set(key, deletions);
    if (!deletions.some((known) => isSame(known.version, version)))
      deletions.push({ version, logEnds: new Map(this.#logEnds) });
  }
}

function isSame(a: MetadataVersion, b: MetadataVersion | null): boolean {
  return a.counter === b?.counter && a.brokerGroup === b.brokerGroup;
}

/** The key that a user command changes; null for synchronization and for other commands. */
function changedKey(command: Command): string | null {
  switch (command.kind) {
    case 'put-topic':
      return command.scope === undefined ? `topic/${command.topic.name}` : null;
    case 'delete-topic':
      return command.scope === undefined ? `topic/${command.name}` : null;
    case 'put-group':
      return command.scope === undefined ? `group/${command.group.name}` : null;
    case 'delete-group':
      return command.scope === undefined ? `group/${command.name}` : null;
    default:
      return null;
  }
}

/** Record by record; null = a message. */
export function commandsOf({ type, frame, recordCount }: Entry): (Command | null)[] {
  if (type !== entryType.records) return [];
  let at = ENTRY_HEADER_SIZE_BYTES;
  return Array.from({ length: recordCount }, () => {
    const sizeBytes = frame.readUInt32BE(at);
    const from = at;
    at += sizeBytes;
    return isCommandMagic(frame.readUInt32BE(from + 4))
      ? decodeCommand(frame, from, sizeBytes)
      : null;
  });
}
