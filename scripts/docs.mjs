// The documentation site. Its tools have their own package.json in docs/.
//
//   npm run docs            serves the site on loopback, and reloads a page when its file changes
//   npm run docs:build      builds the static site into .build/docs/site
//   npm run docs:generate   rewrites the generated pages and the included code
import { join } from 'node:path';
import { build, checkNode, ensureInstalled, root, run } from './run.mjs';

const docs = join(root, 'docs');
const [command, ...args] = process.argv.slice(2);

function runTool(bin, toolArgs) {
  run(process.execPath, [join(docs, 'node_modules', bin), ...toolArgs], { cwd: docs });
}

/** Generates the client API reference, which is not committed, and then runs VitePress. */
function vitepress(...toolArgs) {
  ensureInstalled(docs);
  runTool('typedoc/bin/typedoc', []);
  runTool('vitepress/bin/vitepress.js', [...toolArgs, ...args]);
}

const COMMANDS = {
  dev: () => vitepress('dev', '--host', '127.0.0.1'),
  build: () => vitepress('build'),
  generate() {
    build();
    const jest = join(root, 'node_modules', 'jest', 'bin', 'jest.js');
    const tests = ['test/integration/docs/reference-pages', 'test/architecture/included-code'];
    run(process.execPath, [jest, ...tests], { env: { ...process.env, REWRITE: '1' } });
  },
};

if (!Object.hasOwn(COMMANDS, command)) {
  console.error(`usage: node scripts/docs.mjs ${Object.keys(COMMANDS).join(' | ')}`);
  process.exit(2);
}
checkNode();
ensureInstalled();
COMMANDS[command]();
