import { FORMAT_VERSION_UNSET, refuseOlderFormat, type Disk } from '@raftmq/base';
import { directoryFormatVersion } from '@raftmq/broker-store';
import { ENTRY_HEADER_SIZE_BYTES, entryType } from '@raftmq/raft';
import { decodeCommand, isCommandMagic } from './commands/index.js';

/**
 * Checks the format version of a data directory. Call it before anything writes there.
 * @throws MqError VERSION_UNSUPPORTED
 */
export async function requireSupportedData(disk: Disk, dataDir: string): Promise<void> {
  // A new broker group sets its version before it joins, and gets no topic before it has metadata.
  let hasMetadata = false;
  const version = await directoryFormatVersion(disk, dataDir, ({ type, frame, recordCount }) => {
    if (type !== entryType.records) return null;
    for (
      let at = ENTRY_HEADER_SIZE_BYTES, n = 0;
      n < recordCount;
      n++, at += frame.readUInt32BE(at)
    ) {
      if (!isCommandMagic(frame.readUInt32BE(at + 4))) continue;
      const command = decodeCommand(frame, at, frame.readUInt32BE(at));
      if (command.kind === 'set-format') return command.version;
      if (command.kind === 'put-topic' && !hasMetadata) return FORMAT_VERSION_UNSET;
      if (command.kind !== 'open-metadata') continue;
      if (command.joined) return FORMAT_VERSION_UNSET;
      hasMetadata = true;
    }
    return null;
  });
  if (version !== null) refuseOlderFormat(`the data directory ${dataDir}`, version);
}
