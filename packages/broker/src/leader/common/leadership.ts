import { MqError, Cancellation } from '@raftmq/base';
import { type RoleStatus } from '@raftmq/raft';

/** Tracks whether this replica serves clients: it is a writable leader and is not stopping. */
export class Leadership {
  /** Changed by {@link become} alone. */
  role: RoleStatus = { role: 'follower', term: 0, leaderId: null, writable: false };
  /** Whether this replica serves clients. */
  serves = false;
  /** Aborted when this replica stops serving. Work that waits keeps the one in which it began. */
  term = new Cancellation();
  #stopped = false;

  constructor() {
    this.term.abort();
  }

  /** Returns null while this replica serves clients, otherwise the error for the client. */
  refusal(): MqError | null {
    return this.serves ? null : notLeading();
  }

  /** @throws MqError HA_NOT_AVAILABLE unless this replica serves clients */
  requireLeader(): void {
    if (!this.serves) throw notLeading();
  }

  /**
   * Updates the role.
   * @returns whether this replica's leadership began or ended, or null if neither
   */
  become(status: RoleStatus): 'began' | 'ended' | null {
    const before = this.role;
    this.role = status;
    this.serves = status.writable && !this.#stopped;
    const continues = before.writable && status.writable && before.term === status.term;
    if (continues || !(before.writable || status.writable)) return null;
    this.term.abort();
    if (this.serves) this.term = new Cancellation();
    return status.writable ? 'began' : 'ended';
  }

  /** Stops serving permanently. */
  stop(): void {
    this.#stopped = true;
    this.serves = false;
    this.term.abort();
  }
}

/** The error of a replica that is not the leader. */
export function notLeading(): MqError {
  return new MqError(
    'HA_NOT_AVAILABLE',
    'this replica is not the leader of its broker group; send the request to the leader',
  );
}
