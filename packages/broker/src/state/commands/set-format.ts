import { checkFormatVersion, FORMAT_VERSION_MIN } from '@raftmq/base';
import { type CommandKind } from './command-kind.js';

/**
 * Raises the format version of the broker group. A lower or equal version has no effect. A new broker
 * group gets its first version with this command, before it serves clients.
 */
export interface SetFormat {
  readonly kind: 'set-format';
  readonly version: number;
}

export const setFormatKind: CommandKind<SetFormat> = {
  number: 63,
  write: (writer, command) => writer.varint(command.version),
  read: (reader) => ({ kind: 'set-format', version: reader.varint() }),
  apply: ({ tables, nowMs }, { version }) => {
    const { shared } = tables;
    if (version > FORMAT_VERSION_MIN) checkFormatVersion('the log of this broker group', version);
    if (version <= shared.formatVersion) return null;
    // A new broker group takes the topics of its cluster before it chooses its version.
    if (shared.formatVersion < FORMAT_VERSION_MIN) {
      for (const topic of tables.topics.values()) {
        topic.createdAtMs = nowMs;
        tables.changed(topic);
      }
    }
    shared.formatVersion = version;
    tables.changed(shared);
    return null;
  },
};
