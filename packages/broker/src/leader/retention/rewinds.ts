import { type Command } from '../../state/commands/index.js';
import { type QueuePlace } from '../../state/commands/offsets.js';
import { type Tables } from '../../state/tables/tables.js';
import { OutcomeUnknown } from '../common/proposals.js';

interface Rewind {
  /** null = the start of every queue. */
  readonly places: readonly QueuePlace[] | null;
  /** The applied index from which the state shows the outcome; Infinity until that is known. */
  decidedIndex: number;
}

/**
 * The proposals that make consumed messages unconsumed, such as offset resets. A scan of the state
 * misses those that are applied after it began, and a trim must not undo them.
 */
export class Rewinds {
  readonly #tables: Tables;
  readonly #topics = new Map<string, Set<Rewind>>();

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  proposed(command: Command, outcome: Promise<unknown>): void {
    const { kind } = command;
    if (kind === 'reset-offsets' || kind === 'open-queues')
      this.#add(command.topic, command.places, outcome);
    else if (kind === 'lite-subscribe' && command.resets) this.#add(command.topic, null, outcome);
    else if (kind === 'deliver' || kind === 'commit-offset') {
      const isReader = this.#tables.groups.get(command.group)?.deliveries.has(command.topic);
      if (isReader !== true) this.#add(command.topic, null, outcome);
    }
  }

  /** Forgets what the state shows. Call it regularly, but never between a scan and its trims. */
  forgetThrough(appliedIndex: number): void {
    for (const [topic, rewinds] of this.#topics) {
      for (const one of rewinds) if (one.decidedIndex <= appliedIndex) rewinds.delete(one);
      if (rewinds.size === 0) this.#topics.delete(topic);
    }
  }

  /** Lowers start offsets, by queue id, to what the rewound consumer groups need. */
  limit(topic: string, startOffsets: readonly number[]): number[] {
    const starts = [...startOffsets];
    for (const { places } of this.#topics.get(topic) ?? []) {
      if (places === null) return [];
      for (const { queueId, offset } of places)
        if (offset < (starts[queueId] ?? 0)) starts[queueId] = offset;
    }
    return starts;
  }

  #add(topic: string, places: Rewind['places'], outcome: Promise<unknown>): void {
    const rewind = { places, decidedIndex: Infinity };
    this.#topics.set(topic, (this.#topics.get(topic) ?? new Set<Rewind>()).add(rewind));
    const decided = (result: unknown): void => {
      rewind.decidedIndex = result instanceof OutcomeUnknown ? result.index : 0;
    };
    outcome.then(decided, decided);
  }
}
