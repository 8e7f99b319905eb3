import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { runTool } from '../../tools.js';
import { withInstallLock } from './maven.js';

export const SOURCE = join(CHECKOUT, 'test', 'conformance', 'python-sdk');
/** Where the SDK is installed, and where it writes its log files. */
export const WORK = join(CHECKOUT, '.build', 'python-sdk');
const VENV = join(WORK, 'venv');
export const PYTHON = join(VENV, 'bin', 'python');
/** Keeps `__pycache__` out of the source directory. */
const CACHE = { PYTHONPYCACHEPREFIX: join(WORK, 'pycache') };

/** Checks the syntax of every program, and installs the SDK into a virtual environment. */
export function prepare(): void {
  mkdirSync(WORK, { recursive: true });
  const programs = readdirSync(SOURCE).filter((file) => file.endsWith('.py'));
  runTool('python3', ['-m', 'py_compile', ...programs], { cwd: SOURCE, env: CACHE });
  withInstallLock(() => {
    if (!existsSync(join(VENV, 'bin', 'pip'))) runTool('python3', ['-m', 'venv', VENV]);
    const requirements = join(SOURCE, 'requirements.txt');
    runTool(PYTHON, ['-m', 'pip', 'install', '-q', '--no-input', '-r', requirements]);
  });
}
