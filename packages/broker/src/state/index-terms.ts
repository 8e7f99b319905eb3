import { type TermSink } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { isCommandMagic, recordTerms } from './commands/index.js';

/**
 * Receives the message index terms (not Raft terms) of applied entries; see {@link
 * BrokerStateMachine.setTermSink}.
 */
export interface AppliedTermSink extends TermSink {
  /** Called after all terms of the applied entry that ends at position `end` were passed. */
  applied(end: number): void;
}

/**
 * Passes an entry's index terms to `sink`, exactly as applying the entry would.
 * @param whole the entry of which `entry` is a part. Commands are indexed at its position.
 */
export function collectTerms(entry: Entry, sink: TermSink, whole = entry): void {
  if (entry.type !== entryType.records) return;
  const { frame } = entry;
  const message = new StoredView();
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = entry.recordCount; left > 0; left--) {
    const sizeBytes = frame.readUInt32BE(at);
    if (isStoredMessage(frame, at)) {
      message.read(frame, at, sizeBytes);
      sink.message(message, entry.position + at);
    } else if (isCommandMagic(frame.readUInt32BE(at + 4))) {
      recordTerms(frame, at, sink, whole.position);
    }
    at += sizeBytes;
  }
}
