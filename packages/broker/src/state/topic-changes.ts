import { RingQueue } from '@raftmq/base';

const CHANGES_MAX = 1_024;

/** Tracks recently created, updated and deleted topics, for incremental route updates. */
export class TopicChanges {
  readonly #recent = new RingQueue<{ readonly index: number; readonly name: string }>();
  #version: number;
  /** All changes after this index are known. */
  #knownAfter: number;

  constructor(appliedIndex: number) {
    this.#version = this.#knownAfter = appliedIndex;
  }

  /**
   * The index of the last entry that changed a topic, or the applied index at startup. Of two
   * replicas' topic lists, the list with the higher version includes every change of the other.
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

  /** The topics changed by entries after `index`; null if any topic may have changed. */
  since(index: number): Set<string> | null {
    if (index < this.#knownAfter) return null;
    const names = new Set<string>();
    for (let i = this.#recent.size - 1; i >= 0 && this.#recent.at(i)!.index > index; i--)
      names.add(this.#recent.at(i)!.name);
    return names;
  }
}
