import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { type Edit } from '../cluster/edits.js';
import { mutations, type Mutation } from '../cluster/mutations.js';
import { runSeed } from './run-seed.js';

/** Assertions are disabled, so that the simulator's own invariants must find the bug. */
const NO_ASSERTIONS: Edit = ['base/src/assert.ts', 'if (!condition)', 'if (false)'];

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

function edited(program: string, [file, from, to]: Edit): string {
  // The bundler numbers names that occur in several sources.
  const literals = from.split('...').map((part) =>
    part
      .replace(/[^\w\s]/g, '\\$&')
      .replace(/[a-z]\w*/gi, '$&\\d*')
      .replace(/\s+/g, '\\s+'),
  );
  const pattern = new RegExp(literals.join('.*?'), 'g');
  let count = 0;
  const replacement = (): string => {
    count++;
    return to;
  };
  // The bundler puts the path of each source in front of what comes from it.
  const parts = program
    .split(/^(?=\/\/ \S+\.[cm]?[jt]s$)/m)
    .map((part) =>
      part.startsWith(`// packages/${file}\n`) ? part.replace(pattern, replacement) : part,
    );
  if (count !== 1)
    throw new Error(
      `"${from}" occurs ${count} times in the bundled ${file}, expected once; update sim/cluster/edits.ts`,
    );
  return parts.join('');
}
