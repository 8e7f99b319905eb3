import { type TcpConnection } from '@raftmq/rpc';

/** What a replica last said about the floating address. */
export interface HolderNote {
  readonly nodeId: number;
  readonly holds: boolean;
  /** It is about to stop. */
  readonly isLeaving: boolean;
  readonly connections: readonly TcpConnection[];
}

/** A holder repeats its note at this interval. */
export const NOTE_INTERVAL_MS = 1_000;
const SILENT_MS = 3 * NOTE_INTERVAL_MS;
/** While the address moves, it has no holder or two. Routes must not change meanwhile. */
export const MOVE_MS = 10_000;

/** Which replicas hold the floating address, as one replica knows it. The caller passes the time. */
export class Holders {
  readonly #notes = new Map<number, HolderNote & { readonly atMs: number }>();
  /** The last time at which there was exactly one holder. */
  #singleAtMs = -Infinity;
  /** Since when it has had a holder, apart from moves, and another replica to probe it. */
  #probedSinceMs = -Infinity;
  #reachedAtMs = -Infinity;

  note(note: HolderNote, nowMs: number): void {
    this.#notes.set(note.nodeId, { ...note, atMs: nowMs });
    if (this.ids(nowMs).length !== 1) return;
    if (!this.isHeld(nowMs)) this.#probedSinceMs = nowMs;
    this.#singleAtMs = nowMs;
  }

  /** Another host has connected to the address. A cloud can drop its packets although a host has it. */
  reached(nowMs: number): void {
    this.#reachedAtMs = nowMs;
  }

  /** No other replica has tried to connect to the address. */
  notProbed(nowMs: number): void {
    this.#probedSinceMs = nowMs;
  }

  /** This replica cannot observe the address, and assumes that it works. */
  assumeHeld(nowMs: number): void {
    this.#singleAtMs = this.#reachedAtMs = nowMs;
  }

  /** Whether the address has one holder, which no other replica has reached for longer than a move takes. */
  isUnreachable(nowMs: number): boolean {
    const sinceMs = Math.max(this.#reachedAtMs, this.#probedSinceMs);
    return this.ids(nowMs).length === 1 && nowMs - sinceMs >= MOVE_MS;
  }

  /** Ascending. */
  ids(nowMs: number): number[] {
    return this.#current(nowMs)
      .map(({ nodeId }) => nodeId)
      .sort((a, b) => a - b);
  }

  /** The holders that have not missed a note. They are not silent at a replica that they reach. */
  freshIds(nowMs: number): number[] {
    return this.ids(nowMs).filter((id) => nowMs - this.#notes.get(id)!.atMs < SILENT_MS / 2);
  }

  /** Whether a replica has said nothing lately, not even that it has given up the address. */
  isSilent(nodeId: number, nowMs: number): boolean {
    return nowMs - (this.#notes.get(nodeId)?.atMs ?? -Infinity) >= SILENT_MS;
  }

  /** Whether the address has one holder, or is still moving to the next. */
  isHeld(nowMs: number): boolean {
    return nowMs - this.#singleAtMs < MOVE_MS;
  }

  /** Whether routes should name the address. Before a planned stop, clients leave it without an error. */
  isRouted(nowMs: number): boolean {
    const isUsable = this.isHeld(nowMs) && nowMs - this.#reachedAtMs < MOVE_MS;
    return isUsable && !this.#current(nowMs).some(({ isLeaving }) => isLeaving);
  }

  /** Removes and returns the connections that other replicas had at the address. */
  takeConnections(ownId: number): TcpConnection[] {
    return [...this.#notes.values()].flatMap((note) => {
      if (note.nodeId === ownId) return [];
      this.#notes.set(note.nodeId, { ...note, connections: [] });
      return note.connections;
    });
  }

  #current(nowMs: number): HolderNote[] {
    return [...this.#notes.values()].filter(({ holds, atMs }) => holds && nowMs - atMs < SILENT_MS);
  }
}
