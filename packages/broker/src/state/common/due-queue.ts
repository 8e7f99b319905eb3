import { Heap, type HeapItem } from '@raftmq/base';

/** An item of a {@link DueQueue}. It can be in only one queue at a time. */
export interface DueItem extends HeapItem {
  /** Change it only through {@link DueQueue.move} while the item is in a queue. */
  dueMs: number;
}

/** Items by due time, the earliest first. */
export class DueQueue<T extends DueItem> extends Heap<T> {
  protected override isBefore(a: T, b: T): boolean {
    return a.dueMs < b.dueMs;
  }

  /** Gives `item` a new due time; adds it when it is in no queue. */
  move(item: T, dueMs: number): void {
    item.dueMs = dueMs;
    if (item.heapIndex < 0) this.push(item);
    else this.moved(item);
  }
}
