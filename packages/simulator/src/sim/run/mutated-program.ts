import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { edited, NO_ASSERTIONS } from '../cluster/edits.js';
import { mutations, type Mutation } from '../cluster/mutations.js';
import { runSeed } from './run-seed.js';

/**
 * Returns {@link runSeed} of a program with this mutation. Works only in the `raftmq sim` bundle.
 * @throws Error when an edit no longer matches the code
 */
export function mutatedProgram(mutation: Mutation | null): typeof runSeed {
  const definition = mutation === null ? null : mutations[mutation];
  if (definition === null || !('edits' in definition)) return runSeed;
  const text = [NO_ASSERTIONS, ...definition.edits].reduce(
    edited,
    readFileSync(__filename, 'utf8'),
  );
  const scope = { require, module: {}, exports: {}, __filename, __dirname };
  const load = compileFunction(`${text}\nreturn ${runSeed.name};`, Object.keys(scope), {
    filename: mutation!,
  });
  return load(...Object.values(scope)) as typeof runSeed;
}
