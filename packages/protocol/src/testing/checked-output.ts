import { deepStrictEqual } from 'node:assert';
import { viewOf, type RecordOutput } from '../stored/plain-records.js';
import { StoredView } from '../stored/stored-view.js';

/** An output that throws unless each record is described exactly as parsing it would. */
export function checkedOutput(frame: Buffer): RecordOutput {
  const parsed = new StoredView();
  return {
    frame,
    view: viewOf(frame),
    written(record) {
      parsed.read(frame, record.at, frame.readInt32BE(record.at));
      deepStrictEqual(record, parsed);
    },
  };
}
