import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import { edited, NO_ASSERTIONS, sourceMutations } from './edits.js';

const PACKAGES = join(__dirname, '../../../..');

/** One source file as it appears in a bundle. */
function compiled(file: string): string {
  const source = readFileSync(join(PACKAGES, file), 'utf8');
  return `// packages/${file}\n${transformSync(source, { loader: 'ts', target: 'node20' }).code}`;
}

test.each(Object.entries(sourceMutations))(
  'source mutation %s matches the code',
  (_, { edits }) => {
    for (const edit of [NO_ASSERTIONS, ...edits]) {
      const mutated = edited(compiled(edit[0]), edit);
      // The parser rejects a replacement that breaks the syntax or names an unknown private field.
      expect(() => transformSync(mutated)).not.toThrow();
    }
  },
);

test('an edit cannot use a variable that the bundler has renamed', () => {
  const program = '// packages/a.ts\nconst { store: store2 } = failure;\nreopen();';
  expect(() => edited(program, ['a.ts', 'reopen();', 'if (store) reopen();'])).toThrow(
    'renamed store to store2',
  );
  expect(edited(program, ['a.ts', 'reopen();', 'if (failure.store) reopen();'])).toContain('if (');
});
