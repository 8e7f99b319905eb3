import { type CommandKind } from './command-kind.js';

/** From its entry on, users see group time plus `offsetMs` (ADR 0104). A repetition has no effect. */
export interface CorrectClock {
  readonly kind: 'correct-clock';
  readonly offsetMs: number;
}

export const correctClockKind: CommandKind<CorrectClock> = {
  number: 64,
  write: (writer, { offsetMs }) => {
    writer.flag(offsetMs < 0);
    writer.varint(Math.abs(offsetMs));
  },
  read: (reader) => ({
    kind: 'correct-clock',
    offsetMs: reader.flag() ? -reader.varint() : reader.varint(),
  }),
  apply: ({ tables, nowMs, index }, { offsetMs }) => {
    const { clock } = tables;
    if (offsetMs === clock.corrections.offsetMs) return null;
    const wallMs = Math.max(0, nowMs + offsetMs);
    clock.corrections = clock.corrections.with({ groupMs: nowMs, wallMs, index });
    tables.changed(clock);
    return null;
  },
};
