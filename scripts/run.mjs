import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The root directory of the checkout. */
export const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Runs a command with inherited output. If it fails, this process exits with the same code. */
export function run(command, args, options = {}) {
  const result = spawnSync(command, args, { cwd: root, stdio: 'inherit', ...options });
  if (result.error) {
    console.error(`cannot run ${command}: ${result.error.message}`);
    process.exit(1);
  }
  if (result.status !== 0) process.exit(result.status ?? 1);
}

/** Like {@link run}, for npm. It needs a shell, because it is a batch file on Windows. */
export function runNpm(args, options = {}) {
  run(`npm ${args.map((word) => `"${word}"`).join(' ')}`, [], { ...options, shell: true });
}

/**
 * Runs a Node.js program, with its output on standard error. It is killed when this process exits.
 * @param options.inBackground gives it the lowest CPU priority
 * @returns whether it succeeded
 */
export async function runNode(args, { inBackground = false, env } = {}) {
  const child = spawn(process.execPath, args, { cwd: root, env, stdio: ['inherit', 2, 'inherit'] });
  if (inBackground) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  process.on('exit', () => child.kill());
  const [code] = await once(child, 'close');
  return code === 0;
}

/** Runs `npm ci` in a folder unless its node_modules is newer than its package-lock.json. */
export function ensureInstalled(folder = root) {
  const stamp = join(folder, 'node_modules', '.package-lock.json');
  const lock = join(folder, 'package-lock.json');
  const missing = !existsSync(stamp) || statSync(stamp).mtimeMs < statSync(lock).mtimeMs;
  if (!missing) return;
  console.error('Installing dependencies (npm ci) ...');
  runNpm(['ci', '--no-audit', '--no-fund', '--loglevel=error'], { cwd: folder });
}

/** Type-checks and compiles all packages incrementally, then bundles the programs. */
export function build(...bundleArgs) {
  const compiler = join(root, 'node_modules', 'typescript-native', 'bin', 'tsc');
  if (!existsSync(compiler)) {
    console.error('cannot build: the dependencies are not installed; run `npm ci` first');
    process.exit(1);
  }
  console.error('Building (tsc -b, bundles) ...');
  run(process.execPath, [compiler, '-b']);
  // A separate process, because esbuild may have been installed after this process started.
  run(process.execPath, [join(root, 'scripts', 'bundle.mjs'), ...bundleArgs]);
}

/**
 * Runs ESLint, Prettier and the type check of the console's web app in the background, so they use
 * the CPU time that tests leave idle.
 * @returns whether they found no problem
 */
export async function verify() {
  console.error('Checking lint, format and the types of the web app (eslint, prettier, tsc) ...');
  const cache = (name) => ['--cache', '--cache-location', `.build/${name}-cache`];
  const bin = (name, file) => join(root, 'node_modules', name, 'bin', file);
  const eslint = [bin('eslint', 'eslint.js'), '.', '--max-warnings', '0'];
  const prettier = [bin('prettier', 'prettier.cjs'), '--check', '--log-level', 'warn', '.'];
  const runInBackground = (args) => runNode(args, { inBackground: true });
  const passed = await Promise.all([
    runInBackground([...eslint, ...cache('eslint')]),
    runInBackground([...prettier, ...cache('prettier')]),
    runInBackground([bin('typescript-native', 'tsc'), '-p', 'packages/console/web']),
  ]);
  if (!passed.includes(false)) return true;
  console.error(
    'Lint, format or types failed. Run `npm run fix`, then `npm run verify` to see what is left.',
  );
  return false;
}

/** Exits with an explanation if this Node.js is too old. */
export function checkNode() {
  const wanted = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).engines.node.replace(
    '>=',
    '',
  );
  const [major, minor] = process.versions.node.split('.').map(Number);
  const [wantedMajor, wantedMinor] = wanted.split('.').map(Number);
  if (major > wantedMajor || (major === wantedMajor && minor >= wantedMinor)) return;
  console.error(
    `RaftMQ needs Node.js ${wanted} or newer; this is ${process.versions.node}. Install a newer one and try again.`,
  );
  process.exit(1);
}
