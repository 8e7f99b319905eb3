/*
 * Runs Windows programs on Linux, with Wine and the Windows build of Node.js from conda-forge.
 * docs/internals/wine.md is the guide.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CHECKOUT } from '../checkout.js';
import { runTool, toolEnv, type Tool } from '../tools.js';

export const WINE_TOOLS: readonly Tool[] = ['wine', 'mingw', 'micromamba'];

/** A Windows program that was started. */
export interface WindowsProgram {
  /** Standard output and standard error so far. */
  output(): string;
  hasExited(): boolean;
  /** null if a signal ended it. */
  readonly exitCode: Promise<number | null>;
}

/** Downloads this major version of Node.js for Windows once, and returns its directory. */
export function windowsNode(version: string): string {
  const prefix = join(CHECKOUT, '.build', 'tools', `windows-node-${version}`);
  if (existsSync(join(prefix, 'node.exe'))) return prefix;
  rmSync(prefix, { recursive: true, force: true });
  const source = ['--platform', 'win-64', '-c', 'conda-forge'];
  runTool('micromamba', ['create', '-q', '-y', '-p', prefix, ...source, `nodejs=${version}`]);
  return prefix;
}

/** A new installation of Windows 10 in a temporary directory, with `node` and `npm` on its PATH. */
export class Wine {
  readonly #directory = mkdtempSync(join(tmpdir(), 'raftmq-wine-'));
  readonly #env: NodeJS.ProcessEnv;
  #startCount = 0;
  /** The Linux path of `C:\`. All other Linux files are on the drive `Z:`. */
  readonly driveC = join(this.#directory, 'drive_c');

  /** @param variables for all programs. `USER` names the Windows user. */
  constructor(nodeVersion: string, variables: NodeJS.ProcessEnv = {}) {
    this.#env = toolEnv({
      WINEPREFIX: this.#directory,
      WINEPATH: 'C:\\node',
      WINEDEBUG: '-all',
      // Otherwise Wine offers to download .NET and a browser.
      WINEDLLOVERRIDES: 'mscoree=;mshtml=',
      LC_ALL: 'C.UTF-8',
      DISPLAY: undefined,
      WAYLAND_DISPLAY: undefined,
      // npm for Windows must not inherit the settings of npm for Linux.
      ...Object.fromEntries(Object.keys(process.env).flatMap(withoutNpmVariable)),
      ...variables,
    });
    try {
      this.#control('wineserver', '--persistent');
      this.#control('wine', 'wineboot', '--init');
      this.#control('wine', 'winecfg', '-v', 'win10');
      symlinkSync(windowsNode(nodeVersion), join(this.driveC, 'node'));
      this.#addRandomLibrary();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** @param cwd a Linux path */
  start(command: readonly string[], cwd: string): WindowsProgram {
    // Node.js for Windows cannot write to a pipe of Linux.
    const path = join(this.#directory, `output-${++this.#startCount}.log`);
    const fd = openSync(path, 'a');
    const child = spawn('wine', command, { cwd, env: this.#env, stdio: ['ignore', fd, fd] });
    closeSync(fd);
    return {
      output: () => readFileSync(path, 'utf8'),
      hasExited: () => child.exitCode !== null || child.signalCode !== null,
      exitCode: once(child, 'exit').then(() => child.exitCode),
    };
  }

  /** Ends the programs of this installation, and deletes it. */
  close(): void {
    for (const option of ['--kill', '--wait'])
      spawnSync('wineserver', [option], { env: this.#env, stdio: 'ignore' });
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Has no pipes, because the services that Wine starts would keep them open. */
  #control(command: string, ...args: string[]): void {
    const { status } = spawnSync(command, args, { env: this.#env, stdio: 'ignore' });
    if (status !== 0) throw new Error(`"${command} ${args.join(' ')}" exited with code ${status}`);
  }

  /** Programs in Go and Rust, such as esbuild, import a function that Wine 8 lacks. */
  #addRandomLibrary(): void {
    const library = join(this.driveC, 'windows', 'system32', 'bcryptprimitives.dll');
    if (existsSync(library)) return;
    const definition = join(this.#directory, 'bcryptprimitives.def');
    // SystemFunction036 is RtlGenRandom, which has the same parameters.
    writeFileSync(definition, 'EXPORTS ProcessPrng = advapi32.SystemFunction036\n');
    runTool('x86_64-w64-mingw32-ld', ['--dll', '--entry=0', `--output=${library}`, definition]);
  }
}

function withoutNpmVariable(name: string): [string, undefined][] {
  return name.startsWith('npm_') ? [[name, undefined]] : [];
}
