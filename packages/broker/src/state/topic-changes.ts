import { RingQueue } from '@raftmq/base';

const CHANGES_MAX = 1_024;

/** Which topics were made, changed or deleted lately: who knows an older list needs to hear of these alone. */
export class TopicChanges {
  readonly #recent = new RingQueue<{ readonly index: number; readonly name: string }>();
  #version: number;
  /** Every change behind this index is remembered. */
  #knownAfter: number;

  constructor(appliedIndex: number) {
    this.#version = this.#knownAfter = appliedIndex;
  }

  /**
   * Index of the entry that changed a topic last, or with which this process began: of two replicas' lists of topics, the
   * one with the higher version knows every change that the other one knows.
   */
  get version(): number {
    return this.#version;
  }

  /** @param name '' = all topics */
  note(name: string, index: number): void {
    this.#version = index;
    if (name === '') this.#knownAfter = index;
    else this.#recent.push({ index, name });
    if (this.#recent.size > CHANGES_MAX)
      this.#knownAfter = Math.max(this.#knownAfter, this.#recent.shift()!.index);
  }

  /** Topics that entries behind `index` changed; null = it may be any. */
  since(index: number): Set<string> | null {
    if (index < this.#knownAfter) return null;
    const names = new Set<string>();
    for (let i = this.#recent.size - 1; i >= 0 && this.#recent.at(i)!.index > index; i--)
      names.add(this.#recent.at(i)!.name);
    return names;
  }
}
