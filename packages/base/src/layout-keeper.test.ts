import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from '@jest/globals';
import { LayoutKeeper } from './v8-tuning.js';

setFlagsFromString('--expose-gc');
setFlagsFromString('--allow-natives-syntax');

/** Creates instances with 30 private fields, and collects garbage after each of them. */
const SCRIPT = `
  class Wide {
    ${Array.from({ length: 30 }, (_, i) => `#field${i} = 0;`).join('')}
    constructor() { keeper.created(this); }
  }
  const create = () => void new Wide();
  for (let i = 0; i < 8; i++) (create(), gc());
  %HasFastProperties(new Wide());
`;

test('instances stay fast although the first ones were garbage', () => {
  expect(runInNewContext(SCRIPT, { keeper: new LayoutKeeper() })).toBe(true);
});

test('the first instance is released once the size is decided', async () => {
  const keeper = new LayoutKeeper();
  const first = new WeakRef({});
  keeper.created(first.deref()!);
  for (let i = 0; i < 7; i++) keeper.created({});
  await nextTurn();
  runInNewContext('gc()');
  expect(first.deref()).toBeUndefined();
});
