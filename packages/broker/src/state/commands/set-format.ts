import { checkFormatVersion } from '@raftmq/base';
import { CREATION_TIME_VERSION } from '../tables/table-rows.js';
import { type CommandKind } from './command-kind.js';

/** Raises the format version of the broker group. A lower or equal version has no effect. */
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
    checkFormatVersion('the log of this broker group', version);
    if (version <= shared.formatVersion) return null;
    if (shared.formatVersion < CREATION_TIME_VERSION && version >= CREATION_TIME_VERSION) {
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
