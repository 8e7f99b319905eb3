import { expect, test } from '@jest/globals';
import { programsNotRun, programsRun, readRepository } from './tiers.js';

const repository = readRepository();
const notRunWith = (changes: Record<string, string>): string[] =>
  programsNotRun(new Map([...repository, ...Object.entries(changes)]));

test('a tier runs every test program', () => {
  // Soak and benchmark programs belong in test/jobs/programs.ts. Start others from a test file.
  expect(programsNotRun(repository)).toEqual([]);
});

test('finds a new program in any language, and a test file that no Jest project matches', () => {
  const added = [
    'test/soak/unused.ts',
    'test/conformance/node-sdk/unused.cjs',
    'test/conformance/java-sdk/src/main/java/Unused.java',
    'test/conformance/java-remoting/Unused.java',
    'test/conformance/python-sdk/unused.py',
    'test/conformance/rust-sdk/src/unused.rs',
    'test/conformance/go-unused/main.go',
    'test/unused.sh',
    'examples/unused/main.go',
    'deploy/prometheus/unused.test.yml',
    'test/elsewhere/unused.test.ts',
    'packages/base/unused.test.ts',
  ];
  expect(notRunWith(Object.fromEntries(added.map((path) => [path, ''])))).toEqual(added);
});

test.each([
  ['test/jobs/alerts.test.ts', 'deploy/prometheus/alerts.test.yml'],
  ['test/jobs/chaos.test.ts', 'chaos/porcupine/main.go'],
  ['test/jobs/programs.ts', 'test/soak/fifo-order.ts'],
  ['test/jobs/rust-sdk.test.ts', 'test/conformance/rust-sdk/src/main.rs'],
  ['test/compat/python-sdk.test.ts', 'test/conformance/python-sdk/conform.py'],
  ['test/jobs/mqadmin.test.ts', 'test/conformance/java-remoting/Tools.java'],
  ['test/compat/spring.test.ts', 'test/conformance/java-spring/Shop.java'],
  ['test/jobs/examples.test.ts', 'examples/python/order_service.py'],
  ['test/examples/nodejs.slow.test.ts', 'examples/nodejs/order-service.js'],
])('without %s, nothing runs %s', (testFile, program) => {
  // These files also run the programs of every client.
  const shared = { 'test/jobs/secured-clients.test.ts': '', 'test/compat/undecodable.test.ts': '' };
  expect(notRunWith({ [testFile]: '', ...shared })).toContain(program);
});

test('a mention in a comment does not count', () => {
  const program = 'test/soak/unused.ts';
  const testFile = 'test/jobs/unused.test.ts';
  const call = "compiled('soak/unused.ts');";
  expect(notRunWith({ [program]: '', [testFile]: `// ${call}` })).toEqual([program]);
  expect(notRunWith({ [program]: '', [testFile]: call })).toEqual([]);
});

test('a file that exists but is not run does not count as run', () => {
  const run = programsRun(new Map([...repository, ['test/soak/unused.ts', '']]));
  expect(run).not.toContain('test/soak/unused.ts');
  expect(run).not.toContain('test/soak/missing.ts');
  expect(run).toContain('test/soak/fifo-order.ts');
});
