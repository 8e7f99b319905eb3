import { Listeners, type GroupMs, type ShareUser } from '@raftmq/base';
import { BinaryWriter, openRow, ROWS, rowVersion } from '@raftmq/broker-store/schema';
import { type RowTracker } from './metadata-table.js';
import { type Row } from './table-rows.js';

/** What a command has granted to an orderly remoting consumer, for one or more queues. */
export interface LockGrant {
  readonly clientId: string;
  readonly user: ShareUser;
  /** Until then, no other client gets the lock. */
  readonly untilMs: GroupMs;
  /** The log position of the command. */
  readonly position: number;
  /** The client's latest lock request, and when it was applied. */
  readonly request: { readonly id: number; readonly atMs: GroupMs };
}

class LockRow implements Row {
  readonly key: string;
  changed = false;
  readonly group: string;
  readonly queue: string;
  grant: LockGrant;

  constructor(group: string, queue: string, grant: LockGrant) {
    this.key = ROWS.key('lock', group, queue);
    this.group = group;
    this.queue = queue;
    this.grant = grant;
  }

  encode(): Buffer {
    const { clientId, user, untilMs, position, request } = this.grant;
    const writer = new BinaryWriter();
    writer.byte(rowVersion);
    writer.text(clientId);
    writer.text(user ?? '');
    writer.varint(untilMs);
    writer.varint(position);
    writer.varint(request.id);
    writer.varint(request.atMs);
    return writer.finish();
  }
}

/** The queue locks of orderly remoting consumers. A queue is named `topic/queueId`. */
export class LockTable {
  /** Called during apply with the queues that a client has locked until a time, or (null) unlocked. */
  readonly onChange = new Listeners<
    [
      claim: Pick<LockGrant, 'clientId' | 'user'> & { group: string; queues: readonly string[] },
      untilMs: GroupMs | null,
    ]
  >();
  readonly #tracker: RowTracker;
  readonly #groups = new Map<string, Map<string, LockRow>>();
  /** By the position of the grant, then by queue, so that all replicas remove the same rows. */
  #oldestFirst = new Set<LockRow>();

  constructor(tracker: RowTracker) {
    this.#tracker = tracker;
  }

  /** @returns undefined unless the queue is locked at this time */
  grantOf(group: string, queue: string, nowMs: GroupMs): LockGrant | undefined {
    const grant = this.#groups.get(group)?.get(queue)?.grant;
    return grant !== undefined && nowMs < grant.untilMs ? grant : undefined;
  }

  /** A command must put its queues in ascending order. */
  put(group: string, queue: string, grant: LockGrant): void {
    const row = this.#groups.get(group)?.get(queue) ?? this.#add(group, queue, grant);
    row.grant = grant;
    this.#oldestFirst.delete(row);
    this.#oldestFirst.add(row);
    this.#tracker.changed(row);
  }

  remove(group: string, queue: string): void {
    const rows = this.#groups.get(group)!;
    const row = rows.get(queue)!;
    rows.delete(queue);
    if (rows.size === 0) this.#groups.delete(group);
    this.#oldestFirst.delete(row);
    this.#tracker.dropped(row);
  }

  removeExpired(nowMs: GroupMs, countMax: number): void {
    for (const { group, queue, grant } of this.#oldestFirst) {
      if (countMax-- === 0 || nowMs < grant.untilMs) return;
      this.remove(group, queue);
    }
  }

  dropGroup(group: string): void {
    for (const queue of this.#groups.get(group)?.keys() ?? []) this.remove(group, queue);
  }

  /** It includes expired locks. A renewal during the iteration does not repeat a row. */
  *rows(): Iterable<LockRow> {
    for (const rows of this.#groups.values()) yield* rows.values();
  }

  load(group: string, queue: string, bytes: Buffer): void {
    const reader = openRow(bytes, ROWS.key('lock', group, queue));
    this.#add(group, queue, {
      clientId: reader.text(),
      user: reader.text() || null,
      untilMs: reader.varint(),
      position: reader.varint(),
      request: { id: reader.varint(), atMs: reader.varint() },
    });
  }

  /** Called after the last {@link load}. */
  loaded(): void {
    this.#oldestFirst = new Set(
      [...this.rows()].sort(
        (a, b) => a.grant.position - b.grant.position || (a.queue < b.queue ? -1 : 1),
      ),
    );
  }

  #add(group: string, queue: string, grant: LockGrant): LockRow {
    const row = new LockRow(group, queue, grant);
    const rows = this.#groups.get(group) ?? new Map<string, LockRow>();
    this.#groups.set(group, rows.set(queue, row));
    return row;
  }
}
