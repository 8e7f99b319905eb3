import { BinaryWriter, openRow, rowVersion } from '@raftmq/broker-store/schema';
import { ClockCorrections } from '@raftmq/protocol';
import { type Row } from './table-rows.js';

/** The clock corrections of this broker group (ADR 0104). The row exists only after the first one. */
export class ClockRow implements Row {
  readonly key = 'shared/clock';
  changed = false;
  corrections = ClockCorrections.NONE;

  get exists(): boolean {
    return this.corrections !== ClockCorrections.NONE;
  }

  encode(): Buffer {
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.varint(this.corrections.list.length);
    for (const { groupMs, wallMs, index } of this.corrections.list)
      for (const number of [groupMs, wallMs, index]) writer.varint(number);
    return writer.finish();
  }

  decode(row: Buffer): void {
    const reader = openRow(row, this.key);
    for (let left = reader.count(3); left > 0; left--) {
      const next = { groupMs: reader.varint(), wallMs: reader.varint(), index: reader.varint() };
      this.corrections = this.corrections.with(next);
    }
    reader.finish();
  }
}
