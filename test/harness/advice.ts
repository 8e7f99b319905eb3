/* Does what `raftmq doctor` advises in an outage, and checks that the outage ends. */
import assert from 'node:assert/strict';
import { waitFor } from '@raftmq/base/testing';
import { type Diagnosis, type Finding } from '@raftmq/client';
import { type OutageCode } from '@raftmq/protocol';
import { type CommandResult } from './commands.js';

/** Runs `raftmq` commands. A `Cluster` is one. */
interface Terminal {
  cli(args: readonly string[]): Promise<CommandResult>;
}

interface Advice {
  /** The part of the printed remedy that the test follows. The commands that it quotes are run. */
  readonly says: string;
  /** What the remedy tells the operator to do by hand. It runs after the commands. */
  readonly action?: () => unknown;
  /** A client request that the outage makes fail. It is repeated until it resolves. */
  readonly request: () => Promise<unknown>;
}

/**
 * Waits until `doctor` reports a failing finding, follows its remedy, and waits until no finding is
 * failing and the request succeeds. `test/architecture/advice.test.ts` requires a call for each code.
 * @returns the output of the commands
 */
export async function followAdvice(
  terminal: Terminal,
  code: OutageCode,
  { says, action, request }: Advice,
): Promise<string> {
  const commands = [...says.matchAll(/"raftmq (.+?)"/g)].map(([, words]) => words!.split(' '));
  assert(commands.length > 0 || action !== undefined, `"${says}" needs an action`);
  await repeat(`doctor reports ${code} with the remedy: ${says}`, async () => {
    const outages = await outagesOf(terminal);
    const isAdvised = outages.some((one) => one.code === code && one.remedy.includes(says));
    assert(isAdvised, JSON.stringify(outages));
  });
  let output = '';
  for (const args of commands) output += await runConfirmed(terminal, args);
  await action?.();
  await repeat(`the outage ${code} has ended`, async () => {
    await request();
    assert.deepEqual(await outagesOf(terminal), []);
  });
  return output;
}

async function outagesOf(terminal: Terminal): Promise<Finding[]> {
  const { stdout, stderr } = await terminal.cli(['doctor', '--json']);
  assert(stdout !== '', stderr);
  return (JSON.parse(stdout) as Diagnosis).findings.filter(({ failing }) => failing);
}

/** Runs a command as it is printed, and confirms it if it asks. */
async function runConfirmed(terminal: Terminal, args: readonly string[]): Promise<string> {
  let result = await terminal.cli(args);
  if (result.stderr.includes('confirm with --yes')) result = await terminal.cli([...args, '--yes']);
  const output = result.stdout + result.stderr;
  assert.equal(result.code, 0, `raftmq ${args.join(' ')} failed: ${output}`);
  return output;
}

/** Repeats a check until it does not throw. A timeout reports the last error. */
async function repeat(what: string, check: () => Promise<void>): Promise<void> {
  let last: unknown;
  const passes = (): Promise<boolean> =>
    check().then(
      () => true,
      (error: unknown) => ((last = error), false),
    );
  await waitFor(passes).catch(() =>
    assert.fail(`timed out waiting until ${what}\n${String(last)}`),
  );
}
