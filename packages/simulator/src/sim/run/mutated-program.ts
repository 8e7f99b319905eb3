import { readFileSync } from 'node:fs';
import { compileFunction } from 'node:vm';
import { type Edit } from '../cluster/edits.js';
import { mutations, type Mutation } from '../cluster/mutations.js';
import { runSeed } from './run-seed.js';

/** Who makes a mistake would not have asserted the opposite: the simulator's own invariants have to find it. */
const NO_ASSERTIONS: Edit = ['base/src/assert.ts', 'if (!condition)', 'if (false)'];

/**
 * {@link runSeed} of a program that has this mistake. Works in the bundle of `raftmq sim` only.
 * @throws Error when an edit does not fit the code any more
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
      `"${from}" is ${count} times in ${file} as it is bundled, not once: bring sim/cluster/edits.ts up to date`,
    );
  return parts.join('');
}
