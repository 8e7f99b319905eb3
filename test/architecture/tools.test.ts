import { expect, jest, test } from '@jest/globals';
import { hasTools, runTool } from '../tools.js';

test('a missing tool prints its install command and skips', () => {
  const write = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    expect(hasTools(['maven'], { PATH: __dirname })).toBe(false);
    expect(String(write.mock.calls[0]![0])).toContain('apt-get install maven');
  } finally {
    write.mockRestore();
  }
});

test('a missing tool fails when CI is set', () => {
  expect(() => hasTools(['maven'], { PATH: __dirname, CI: '1' })).toThrow('apt-get install maven');
});

test('a build that fails, times out or cannot start throws', () => {
  expect(() => runTool(process.execPath, ['-e', '('])).toThrow('SyntaxError');
  const endless = ['-e', 'setInterval(() => {}, 1000)'];
  expect(() => runTool(process.execPath, endless, { timeoutMs: 100 })).toThrow('ETIMEDOUT');
  expect(() => runTool('no-such-compiler', [])).toThrow('ENOENT');
});
