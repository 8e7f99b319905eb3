/*
 * Applies the file rules of Windows to any disk, so that a test on Linux finds code that breaks them.
 * `Disk` states the rules. Node.js opens files with FILE_SHARE_DELETE, so an open file can be renamed
 * or deleted, but a deleted file may keep its name until it is closed. Node.js also bypasses the
 * reserved device names, such as `NUL`.
 */

import { type Disk, type DiskFile } from '../disk/disk.js';

const INVALID_CHARACTER = /[<>:"|?*\p{Cc}]/u;
const DRIVE = /^[A-Za-z]:/;

/** A name that an open file, or a rename in flight, keeps in use. */
interface Use {
  path: string;
  state: 'open' | 'deleted' | 'being replaced';
}

/**
 * Returns the view of one process: its files count as open until it closes them. An allowed call
 * takes no additional turn of the microtask queue, so the rules do not reorder a simulation.
 *
 * @param onRefusal sees each refusal, also one that the caller ignores. Its code is EPERM.
 */
export function withFileRules(disk: Disk, onRefusal?: (error: Error) => void): Disk {
  return new RuledDisk(disk, onRefusal);
}

class RuledDisk implements Disk {
  readonly #disk: Disk;
  readonly #onRefusal: ((error: Error) => void) | undefined;
  readonly #uses = new Set<Use>();
  /** The paths that were created, by their lowercase form. */
  readonly #spellings = new Map<string, string>();

  constructor(disk: Disk, onRefusal: ((error: Error) => void) | undefined) {
    this.#disk = disk;
    this.#onRefusal = onRefusal;
  }

  readonly list: Disk['list'] = (directory) => this.#disk.list(directory);
  readonly exists: Disk['exists'] = (path) => this.#disk.exists(path);
  readonly syncDirectory: Disk['syncDirectory'] = (path) => this.#disk.syncDirectory(path);
  readonly origin: Disk['origin'] = (path) => this.#disk.origin(path);
  readonly usage: Disk['usage'] = (path) => this.#disk.usage(path);

  readonly open: Disk['open'] = (path, options) => {
    const problem = options.create
      ? (this.#nameProblem(path) ?? this.#conflict(path, 'deleted', 'being replaced'))
      : this.#conflict(path, 'being replaced');
    if (problem !== null) return Promise.reject(this.#refusal(`open ${path}`, problem));
    const use = this.#use(path, 'open');
    const opening = this.#disk.open(path, options);
    opening.then(
      (file) => this.#untilClosed(file, use),
      () => this.#uses.delete(use),
    );
    return opening;
  };

  readonly openSync: Disk['openSync'] = (path) => {
    const problem = this.#conflict(path, 'being replaced');
    if (problem !== null) throw this.#refusal(`open ${path}`, problem);
    return this.#untilClosed(this.#disk.openSync(path), this.#use(path, 'open'));
  };

  readonly makeDirectory: Disk['makeDirectory'] = (path) => {
    const problem = this.#nameProblem(path);
    if (problem !== null) return Promise.reject(this.#refusal(`mkdir ${path}`, problem));
    return this.#disk.makeDirectory(path);
  };

  readonly rename: Disk['rename'] = (from, to) => {
    const call = `rename ${from} to ${to}`;
    const problem = this.#nameProblem(to) ?? this.#openBelow(from) ?? this.#conflict(to, 'deleted');
    if (problem !== null) return Promise.reject(this.#refusal(call, problem));
    const open = this.#usesOf(to).filter(({ state }) => state === 'open');
    if (open.length === 0) return this.#rename(from, to);
    return this.#disk.exists(to).then((exists) => {
      if (exists) throw this.#refusal(call, `${to} is open`);
      // Another program has deleted the file, and has freed its name.
      for (const use of open) this.#uses.delete(use);
      return this.#rename(from, to);
    });
  };

  readonly unlink: Disk['unlink'] = (path) => {
    const deleting = this.#disk.unlink(path);
    deleting.then(
      () => this.#usesOf(path).forEach((use) => (use.state = 'deleted')),
      () => undefined,
    );
    return deleting;
  };

  readonly removeDirectory: Disk['removeDirectory'] = (path) => {
    const problem = this.#openBelow(path);
    if (problem !== null) return Promise.reject(this.#refusal(`remove ${path}`, problem));
    return this.#disk.removeDirectory(path);
  };

  #rename(from: string, to: string): Promise<void> {
    const replacement = this.#use(to, 'being replaced');
    const renaming = this.#disk.rename(from, to);
    renaming.then(
      () => {
        this.#uses.delete(replacement);
        for (const use of this.#usesOf(from)) use.path = to;
      },
      () => this.#uses.delete(replacement),
    );
    return renaming;
  }

  #use(path: string, state: Use['state']): Use {
    const use = { path, state };
    this.#uses.add(use);
    return use;
  }

  #untilClosed(file: DiskFile, use: Use): DiskFile {
    const close = file.close.bind(file);
    file.close = () => {
      this.#uses.delete(use);
      return close();
    };
    return file;
  }

  #usesOf(path: string): Use[] {
    return [...this.#uses].filter((use) => use.path === path);
  }

  #conflict(path: string, ...states: Use['state'][]): string | null {
    const state = this.#usesOf(path).find((use) => states.includes(use.state))?.state;
    if (state === undefined) return null;
    return state === 'deleted' ? `${path} was deleted, but is still open` : `${path} is ${state}`;
  }

  #openBelow(directory: string): string | null {
    const use = [...this.#uses].find(({ path }) => path.startsWith(`${directory}/`));
    return use === undefined ? null : `${use.path} is open`;
  }

  #nameProblem(path: string): string | null {
    const [invalid] = INVALID_CHARACTER.exec(path.replace(DRIVE, '')) ?? [];
    if (invalid !== undefined) return `a name cannot contain ${JSON.stringify(invalid)}`;
    const names: string[] = [];
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      names.push(path.slice(0, end));
    for (const name of names) {
      const known = this.#spellings.get(name.toLowerCase()) ?? name;
      if (known !== name) return `${known} differs only in case`;
    }
    for (const name of names) this.#spellings.set(name.toLowerCase(), name);
    return null;
  }

  #refusal(call: string, problem: string): Error {
    const message = `EPERM: Windows would refuse to ${call}: ${problem}`;
    const error = Object.assign(new Error(message), { code: 'EPERM' });
    this.#onRefusal?.(error);
    return error;
  }
}
