import { ENTRY_HEADER_SIZE_BYTES, type Entry } from '@raftmq/raft';
import { decodeCommand, isCommandOfKind } from './commands/index.js';

/** Whether the record at `at` follows the creation of the topic, and is not of an earlier one with its name. */
export function isOfEpoch(entry: Entry, at: number, topic: string, epoch: number): boolean {
  return epoch < entry.index || (epoch === entry.index && at > createdAt(entry, topic));
}

/** The byte offset of the record that last created the topic within this entry. */
function createdAt({ frame, recordCount }: Entry, topic: string): number {
  let created = Infinity;
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = recordCount; left > 0; left--) {
    const sizeBytes = frame.readUInt32BE(at);
    if (isCommandOfKind(frame, at, 'put-topic', 'delete-topic')) {
      const command = decodeCommand(frame, at, sizeBytes);
      if (command.kind === 'delete-topic' && command.name === topic) created = Infinity;
      if (command.kind === 'put-topic' && command.topic.name === topic)
        created = Math.min(created, at);
    }
    at += sizeBytes;
  }
  return created;
}
