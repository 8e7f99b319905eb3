import { ROWS } from '@raftmq/broker-store/schema';
import { ClockCorrections } from '@raftmq/protocol';
import { type Row } from './table-rows.js';

/** The clock corrections of this broker group (ADR 0104). The row exists only after the first one. */
export class ClockRow implements Row {
  readonly key = ROWS.key('shared/clock');
  changed = false;
  corrections = ClockCorrections.NONE;

  get exists(): boolean {
    return this.corrections !== ClockCorrections.NONE;
  }

  encode(): Buffer {
    return ROWS.encode('shared/clock', this.corrections);
  }

  decode(row: Buffer): void {
    this.corrections = ROWS.decode('shared/clock', row);
  }
}
