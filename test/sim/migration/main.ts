/*
 * Runs seeds of the simulated migration: `main FIRST COUNT`. With a count of 1, it prints a trace.
 * It prints the first violation and exits with code 1, or prints how often each outcome occurred.
 */
import { type Violation } from '@raftmq/simulator';
import { type Counts, runSeed } from './run.js';

const print = (line: string): void => void process.stdout.write(`${line}\n`);

async function main(first: number, count: number): Promise<void> {
  const counts: Counts = {};
  for (let seed = first; seed < first + count; seed++) {
    try {
      await runSeed(seed, counts, count === 1 ? print : null);
    } catch (error) {
      const { invariant = 'error', message } = error as Violation;
      print(`seed ${seed} violates "${invariant}": ${message}`);
      process.exitCode = 1;
      if (process.env['KEEP_GOING'] === undefined) return;
    }
  }
  print(JSON.stringify(counts));
}

void main(Number(process.argv[2]), Number(process.argv[3]));
