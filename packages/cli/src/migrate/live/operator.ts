/* How a step talks to its operator: the question before it changes anything, and its progress. */
import { errorText, MqError } from '@raftmq/base';
import { Changes } from './changes.js';
import { type Clusters, isTransient } from './clusters.js';
import { Lease } from './lease.js';

const ROUND_PAUSE_MS = 1_000;
/** While only numbers change, progress is printed this often. */
const PROGRESS_INTERVAL_MS = 10_000;
const NAMES_SHOWN = 5;

export interface Operator {
  /** Names the command, its user and its process to other operators. */
  readonly description: string;
  /**
   * Rejects unless the operator confirms the action. null if they have confirmed in advance.
   * @param action completes "type yes to"
   */
  readonly ask: ((action: string) => Promise<void>) | null;
  readonly note: (line: string) => void;
}

/** What a step is about to do. */
export interface Proposal {
  /** What it changes, and what that costs. Without a line, it does not ask. */
  readonly notice: readonly string[];
  /** What the notice abbreviates. */
  readonly details?: readonly string[];
}

/** A list of names that fits into a line. */
export function someOf(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN;
  return names.slice(0, NAMES_SHOWN).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

export function refusal(reason: string, items: readonly string[] = []): MqError {
  const text = [`nothing was changed, because ${reason}`, ...items].join('\n  - ');
  return new MqError('PRECONDITION_FAILED', text);
}

/** One run of a command. */
export class Run {
  readonly clusters: Clusters;
  readonly operator: Operator;
  #shown = { words: '', atMs: -Infinity };

  constructor(clusters: Clusters, operator: Operator) {
    this.clusters = clusters;
    this.operator = operator;
  }

  /**
   * Asks, takes the lease, and checks again, because the question may have been open for hours.
   *
   * @param step `propose` throws if the step must not run; see also `LeaseOptions.takesOver`
   * @throws MqError PRECONDITION_FAILED if the step would now do more than the operator has confirmed
   */
  async leased<P extends Proposal, T>(
    step: { action: string; takesOver?: boolean; propose: () => Promise<P> },
    work: (proposal: P, changes: Changes) => Promise<T>,
  ): Promise<T> {
    const { ask, note, description: holder } = this.operator;
    const { action, takesOver = false, propose } = step;
    const confirmed = ask === null ? null : await propose();
    for (const line of confirmed?.notice ?? []) note(line);
    if (confirmed !== null && confirmed.notice.length > 0) await ask!(action);
    // A step that is refused must not have stopped another one.
    if (takesOver && confirmed === null) await propose();
    const onWait = (text: string): void => this.show([text]);
    const lease = await Lease.acquire(this.clusters, { holder, takesOver, onWait });
    try {
      const proposal = await propose();
      const known = new Set(linesOf(confirmed ?? proposal));
      const added = linesOf(proposal).filter((line) => !known.has(line));
      if (added.length > 0)
        throw refusal('the cluster has changed since the question; run the command again:', added);
      for (const line of confirmed === null ? proposal.notice : []) note(line);
      return await work(proposal, new Changes(this.clusters, lease));
    } finally {
      await lease.release();
    }
  }

  /** Prints what a step waits for: at once if that has changed, and otherwise at an interval. */
  show(lines: readonly string[]): void {
    const words = lines.join().replace(/\d+(ms|[smh])?|\s/g, '');
    const nowMs = this.clusters.clock.monotonicMs();
    if (lines.length === 0) return;
    if (words === this.#shown.words && nowMs - this.#shown.atMs < PROGRESS_INTERVAL_MS) return;
    this.#shown = { words, atMs: nowMs };
    for (const line of lines) this.operator.note(line);
  }

  /**
   * Repeats `check` until it returns null, also while a server is unavailable.
   * @param check returns what it waits for; nothing to be called again at once
   */
  async until(check: () => Promise<readonly string[] | null>): Promise<void> {
    for (;;) {
      const lines = await check().catch((error: unknown) => {
        if (!isTransient(error)) throw error;
        return [`waiting: ${errorText(error)}`];
      });
      if (lines === null) return;
      this.show(lines);
      await this.clusters.sleep(lines.length === 0 ? 0 : ROUND_PAUSE_MS);
    }
  }
}

function linesOf({ notice, details = [] }: Proposal): string[] {
  return [...notice, ...details];
}
