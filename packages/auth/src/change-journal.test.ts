import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { ChangeJournal } from './change-journal.js';

type Event = Parameters<ChangeJournal['append']>[0];

test('a rotation that is refused loses no event, and the next event repeats it', () => {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-journal-'));
  const previous = join(directory, 'changes.previous.jsonl');
  const journal = new ChangeJournal(directory, 2);
  const append = (resource: string): void => journal.append({ resource } as Event);
  const stored = () => new ChangeJournal(directory, 2).load().map(({ resource }) => resource);
  mkdirSync(previous);
  [...'ab'].forEach(append);
  expect(() => append('c')).toThrow('rename');
  rmSync(previous, { recursive: true });
  append('d');
  expect(stored()).toEqual([...'abcd']);
  [...'ef'].forEach(append);
  expect(stored()).toEqual([...'def']);
  rmSync(directory, { recursive: true });
});
