import { expect, test } from '@jest/globals';
import { Listeners } from './listeners.js';

test('a second listener runs after the first, and does not replace it', () => {
  const listeners = new Listeners<[name: string]>();
  const calls: string[] = [];
  listeners.emit('unheard');
  listeners.add((name) => calls.push(`first ${name}`));
  listeners.add((name) => calls.push(`second ${name}`));
  listeners.emit('event');
  expect(calls).toEqual(['first event', 'second event']);
});

test('the error of a listener reaches the caller', () => {
  const listeners = new Listeners();
  listeners.add(() => {
    throw new Error('listener failed');
  });
  expect(() => listeners.emit()).toThrow('listener failed');
});
