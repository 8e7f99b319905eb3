/*
 * A starting replica estimates group time as its wall clock minus the last correction (ADR 0104).
 *
 * Invariant: that is the last correction in its log, even if it is neither saved nor known to be
 * committed. A replica uses its estimate only if it is elected, and its whole log is then committed.
 */

import { type Steps } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type GroupClock } from '@raftmq/raft';
import { decodeCommand, isCommandOfKind } from './commands/index.js';
import { readIntact, type LogTail } from './rebuild-dedup-window.js';
import { type BrokerStateMachine } from './state-machine.js';

/** Tells the group clock of the corrections. Run it once, before the replica takes part in Raft. */
export function* startGroupClock(
  clock: GroupClock,
  { tables, tablesIndex }: Pick<BrokerStateMachine, 'tables' | 'tablesIndex'>,
  log: LogTail,
): Steps<void> {
  let { offsetMs } = tables.clock.corrections;
  for (let index = Math.max(tablesIndex + 1, log.firstIndex); index <= log.lastIndex; yield) {
    const entries = readIntact(log, index, log.lastIndex);
    index += Math.max(1, entries.length);
    for (const { type, frame, recordCount } of entries) {
      if (type !== entryType.records) continue;
      for (let at = ENTRY_HEADER_SIZE_BYTES, left = recordCount; left > 0; left--) {
        const sizeBytes = frame.readUInt32BE(at);
        if (isCommandOfKind(frame, at, 'correct-clock')) {
          const command = decodeCommand(frame, at, sizeBytes);
          if (command.kind === 'correct-clock') offsetMs = command.offsetMs;
        }
        at += sizeBytes;
      }
    }
  }
  clock.startCorrected(offsetMs, () => tables.clock.corrections.offsetMs);
}
