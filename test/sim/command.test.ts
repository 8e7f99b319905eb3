import { expect, it } from '@jest/globals';
import { examplesOf } from '../architecture/examples.js';
import { runTool } from '../tools.js';

it('the first example of the guide runs in a checkout', () => {
  const { code } = examplesOf('internals/simulator.md')[0]!;
  expect(runTool('sh', ['-ec', `{ ${code} } 2>&1`])).toMatch(/^2 runs in /m);
});
