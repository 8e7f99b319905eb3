import { crc32, isMqError, type Steps } from '@raftmq/base';
import { type Entry, type RoleStatus, type StateMachine } from '@raftmq/raft';
import { type Application } from './application.js';

interface MachineWatcher {
  /** A snapshot at `index` was installed. */
  installed(index: number, digest: string): void;
  /** @param digest a checksum of the results and, periodically, of the whole state */
  applied(entry: Entry, results: readonly unknown[], digest: string): void;
  roleChanged(status: RoleStatus): void;
}

/** Delegates to an application's state machine, and reports its results, also on followers. */
export class WatchedMachine implements StateMachine {
  readonly #application: Application;
  readonly #machine: StateMachine;
  readonly #digestAt: (index: number) => boolean;
  readonly #watcher: MachineWatcher;

  constructor(
    application: Application,
    digestAt: (index: number) => boolean,
    watcher: MachineWatcher,
  ) {
    this.#application = application;
    this.#machine = application.stateMachine;
    this.#digestAt = digestAt;
    this.#watcher = watcher;
    if (this.#machine.appliedIndex < application.appliedIndex)
      watcher.installed(application.appliedIndex, application.digest());
  }

  get appliedIndex(): number {
    return this.#machine.appliedIndex;
  }

  get tablesIndex(): number {
    return this.#machine.tablesIndex ?? this.#machine.appliedIndex;
  }

  *stage(entry: Entry): Steps<void> {
    yield* this.#machine.stage?.(entry) ?? [];
  }

  apply(entry: Entry, results: unknown[] | null): void {
    // An installed snapshot already covers this entry.
    if (entry.index <= this.#application.appliedIndex) return this.#machine.apply(entry, results);
    const own = results ?? [];
    const from = own.length;
    this.#machine.apply(entry, own);
    const produced = own.slice(from);
    const state = this.#digestAt(entry.index) ? this.#application.digest() : '';
    this.#watcher.applied(entry, produced, `${checksumOf(produced)}/${state}`);
  }

  roleChanged(status: RoleStatus): void {
    this.#machine.roleChanged(status);
    this.#watcher.roleChanged(status);
  }

  applied(): void {
    this.#machine.applied();
  }
}

/** Results are plain values, numbers and errors with a code; nothing holds errors inside. */
function checksumOf(results: readonly unknown[]): string {
  if (results.length === 0) return '';
  const plain = results.map((result) =>
    isMqError(result) ? { code: result.code, text: result.message } : result,
  );
  const text = JSON.stringify(plain);
  return crc32(Buffer.from(text)).toString(16);
}
