import { Heap, type HeapItem } from '@raftmq/base';

/** Something that will happen at a virtual time. */
export interface SimEvent extends HeapItem {
  readonly atMs: number;
  /** Order among events of the same time. */
  readonly sequence: number;
  /** The process it happens to; null for the world outside of processes. */
  readonly simProcess: SimProcess | null;
  readonly label: string;
  /** Mixed into the rolling hash to distinguish events with the same label. */
  readonly mark: number;
  run: (() => void) | null;
}

/** One process, from boot to exit. The events of a dead process are dropped. */
export interface SimProcess {
  readonly node: number;
  alive: boolean;
  /** Stopped until then: its events wait, in order. */
  pausedUntilMs: number;
}

/** Events by time, and those of one time by sequence. */
export class EventHeap extends Heap<SimEvent> {
  protected override isBefore(a: SimEvent, b: SimEvent): boolean {
    return a.atMs < b.atMs || (a.atMs === b.atMs && a.sequence < b.sequence);
  }
}
