import { MqError } from '@raftmq/base';
import { type ArchivePart } from './ports.js';

/** A part of an archive file, or the log entry at a position. It is plain data. */
type DamagedInput =
  { readonly name: string; readonly part: ArchivePart } | { readonly position: number };

/** An input of a job is missing or damaged. */
export class ArchiveInputError extends MqError {
  readonly input: DamagedInput;

  constructor(input: DamagedInput, message: string) {
    super('position' in input ? 'LOG_CORRUPTED' : 'ARCHIVE_UNAVAILABLE', message);
    this.input = input;
  }
}
