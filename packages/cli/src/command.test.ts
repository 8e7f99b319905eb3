import { describe, expect, test } from '@jest/globals';
import { type CommandSpec } from '@raftmq/base/arguments';
import { parseCommandLine } from './command.js';

const command: CommandSpec = {
  name: 'thing do',
  summary: 'Do the thing',
  positionals: ['NAME', '[OTHER]'],
  options: {
    count: { value: 'N', doc: 'how often', default: '3', env: ['RAFTMQ_COUNT', 'COUNT'] },
    time: { value: 'TIME', doc: 'how long', default: '30s' },
    set: { value: 'A=B', doc: 'settings', multiple: true },
    kind: { value: 'KIND', doc: 'a kind', default: 'NORMAL' },
    loud: { doc: 'make noise' },
  },
  notes: ['A note.'],
  example: 'raftmq thing do x',
};

function parse(words: string[], environment: Record<string, string> = {}) {
  const parsed = parseCommandLine(command, words, environment);
  if (parsed.kind !== 'run') throw new Error(parsed.text);
  return parsed;
}

describe('parseCommandLine', () => {
  test('flag wins over environment, environment over default', () => {
    expect(parse(['x']).options.integer('count', 0, 9)).toBe(3);
    expect(parse(['x'], { COUNT: '5' }).options.integer('count', 0, 9)).toBe(5);
    expect(parse(['x'], { COUNT: '5', RAFTMQ_COUNT: '6' }).options.integer('count', 0, 9)).toBe(6);
    expect(parse(['x', '--count', '7'], { COUNT: '5' }).options.integer('count', 0, 9)).toBe(7);
    expect(parse(['x', '--count=8'], {}).options.integer('count', 0, 9)).toBe(8);
  });

  test('flags may be repeated where that makes sense', () => {
    expect(parse(['x', '--set', 'a=1', '--set', 'b=-2']).options.list('set')).toEqual([
      'a=1',
      'b=-2',
    ]);
    expect(parse(['x', '--count', '1', '--count', '2']).options.text('count')).toBe('2');
  });

  test('a value may start with a dash', () => {
    expect(parse(['x', '--time', '-30m']).options.text('time')).toBe('-30m');
    expect(parse(['-1', '--', '--loud']).positionals).toEqual(['-1', '--loud']);
  });

  test('a flag without value is true', () => {
    expect(parse(['x', '--loud']).options.flag('loud')).toBe(true);
    expect(parse(['x']).options.flag('loud')).toBe(false);
    expect(parse(['x', '--loud=true']).options.flag('loud')).toBe(true);
    expect(parse(['x', '--loud=false']).options.flag('loud')).toBe(false);
    expect(parse(['--loud', 'x']).positionals).toEqual(['x']);
  });

  test.each([
    [['x', '--cuont', '1'], "unknown option '--cuont'; did you mean --count?"],
    [['x', '-c'], "unknown option '-c'"],
    [['x', '--count'], "option '--count <N>' argument missing"],
    [['x', '--__proto__', '1'], "unknown option '--__proto__'"],
    [[], "missing required argument 'NAME'"],
    [['a', 'b', 'c'], 'does not take "c"'],
  ])('%j is wrong usage', (words, text) => {
    expect(() => parse(words)).toThrow(text);
  });

  test('--help works even if required arguments are missing', () => {
    expect(parseCommandLine(command, ['--help'], {}).kind).toBe('print');
    expect(parseCommandLine(command, ['a', 'b', 'c', '--help'], {}).kind).toBe('print');
  });
});

describe('ParsedOptions', () => {
  test.each([
    ['30s', 30_000],
    ['500ms', 500],
    ['1.5m', 90_000],
    ['1h', 3_600_000],
    ['1d', 86_400_000],
    ['7', 7_000],
  ])('%s is a duration', (text, ms) => {
    expect(parse(['x', '--time', text]).options.durationMs('time', 1, 1e9)).toBe(ms);
  });

  test('values out of range are refused with the range', () => {
    const { options } = parse(['x', '--count', '10', '--time', '12d', '--kind', 'FIVO']);
    expect(() => options.integer('count', 0, 9)).toThrow(
      '--count is "10"; it must be an integer, 0 .. 9',
    );
    expect(() => options.durationMs('time', 1, 1e9)).toThrow('--time is "12d"');
    expect(() => options.choice('kind', ['NORMAL', 'FIFO'])).toThrow('did you mean "FIFO"?');
    expect(parse(['x', '--kind', 'fifo']).options.choice('kind', ['NORMAL', 'FIFO'])).toBe('FIFO');
    expect(() => parse(['x', '--count', '1e1']).options.integer('count', 0, 99)).toThrow('1e1');
  });
});

test('the help names everything', () => {
  const text = `Usage: raftmq thing do NAME [OTHER] [options]

Do the thing

Options:
  --count <N>    how often (default: 3; env: RAFTMQ_COUNT, COUNT)
  --time <TIME>  how long (default: 30s)
  --set <A=B>    settings (repeatable)
  --kind <KIND>  a kind (default: NORMAL)
  --loud         make noise
  -h, --help     show this help

A note.

Example:
  raftmq thing do x
`;
  expect(parseCommandLine(command, ['-h'], {})).toEqual({ kind: 'print', text });
});
