/*
 * Lets one command at a time change a migration.
 *
 * The holder changes something only within half of the lease time after it asked for a renewal. Another
 * command takes the lease only after it has itself waited for the whole time, so no clocks are compared.
 */
import { type CancelTimer, isMqError, MqError } from '@raftmq/base';
import { MIGRATION_LEASE_MS, type MigrationLease } from '@raftmq/protocol';
import { type Clusters, isTransient } from './clusters.js';

const RENEW_MS = MIGRATION_LEASE_MS / 4;
const VALID_MS = MIGRATION_LEASE_MS / 2;
const POLL_MS = 500;

export interface LeaseOptions {
  /** Describes this command to other operators, and differs from every other command's description. */
  readonly holder: string;
  /** Whether to stop a running command, instead of refusing. */
  readonly takesOver: boolean;
  readonly onWait: (text: string) => void;
}

export class Lease {
  readonly #clusters: Clusters;
  #stored: Omit<MigrationLease, 'changedAtMs'>;
  /** When the stored revision was first sent. */
  #renewedAtMs: number;
  /** The next revision, until it is known to be stored. */
  #attempt: { lease: Omit<MigrationLease, 'changedAtMs'>; atMs: number } | null = null;
  #renewal: Promise<void> | null = null;
  #cancel: CancelTimer = () => undefined;
  #isReleased = false;
  #restarts = false;

  private constructor(
    clusters: Clusters,
    stored: Omit<MigrationLease, 'changedAtMs'>,
    atMs: number,
  ) {
    this.#clusters = clusters;
    this.#stored = stored;
    this.#renewedAtMs = atMs;
    this.#renewLater();
  }

  /** @throws MqError PRECONDITION_FAILED if another command is running; HA_NOT_AVAILABLE */
  static async acquire(clusters: Clusters, options: LeaseOptions): Promise<Lease> {
    const { admin, clock } = clusters;
    const { holder, takesOver, onWait } = options;
    let first: { revision: number; atMs: number } | undefined;
    for (; ; await clusters.sleep(POLL_MS)) {
      const { revision = 0, holder: other = '' } = (await admin.migration.get()).lease ?? {};
      const atMs = clock.monotonicMs();
      if (other !== '' && !takesOver) {
        first ??= { revision, atMs };
        if (revision !== first.revision) throw running(other);
        onWait(`waiting to see whether this command is still running: ${other}`);
        if (atMs - first.atMs < MIGRATION_LEASE_MS) continue;
      }
      const stored = { revision: revision + 1, firstRevision: revision + 1, holder };
      try {
        await admin.migration.put({ lease: stored });
      } catch (error) {
        if (isConflict(error)) continue;
        throw error;
      }
      const lease = new Lease(clusters, stored, atMs);
      if (other === '' || !takesOver) return lease;
      onWait(`stopping this command, if it is still running: ${other}`);
      // After an interruption, the lease must expire, because its previous holder may still act.
      await clusters.sleep(MIGRATION_LEASE_MS).catch((error: unknown) => {
        lease.#stop();
        throw error;
      });
      return lease;
    }
  }

  /**
   * Call this right before each change.
   * @throws MqError PRECONDITION_FAILED if another command has the lease; HA_NOT_AVAILABLE
   */
  async keep(): Promise<void> {
    while (this.#clusters.clock.monotonicMs() - this.#renewedAtMs >= VALID_MS) await this.#renew();
  }

  /** Makes the brokers register all their topics again, as at the start of a command. */
  async restart(): Promise<void> {
    this.#restarts = true;
    await this.#renew();
  }

  /** Never rejects: a lease that cannot be released expires. */
  async release(): Promise<void> {
    this.#stop();
    await this.#renewal?.catch(() => undefined);
    const lease = { ...this.#stored, revision: this.#stored.revision + 1, holder: '' };
    await this.#clusters.admin.migration.put({ lease }).catch(() => undefined);
  }

  #stop(): void {
    this.#isReleased = true;
    this.#cancel();
  }

  #renewLater(): void {
    if (this.#isReleased) return;
    this.#cancel = this.#clusters.clock.setTimer(RENEW_MS, () => {
      // `keep` reports a failure.
      void this.#renew().then(
        () => this.#renewLater(),
        (error: unknown) => isTransient(error) && this.#renewLater(),
      );
    });
  }

  #renew(): Promise<void> {
    return (this.#renewal ??= this.#put().finally(() => (this.#renewal = null)));
  }

  async #put(): Promise<void> {
    const { admin, clock } = this.#clusters;
    // An attempt whose response was lost may have been stored, so it is repeated unchanged.
    if (this.#attempt === null) {
      const revision = this.#stored.revision + 1;
      const next = {
        ...this.#stored,
        revision,
        ...(this.#restarts && { firstRevision: revision }),
      };
      this.#attempt = { lease: next, atMs: clock.monotonicMs() };
      this.#restarts = false;
    }
    const { lease, atMs } = this.#attempt;
    try {
      await admin.migration.put({ lease });
    } catch (error) {
      if (!isConflict(error)) throw error;
      const other = (await admin.migration.get()).lease?.holder;
      const message = `this command has stopped, because another one has taken over${other ? `: ${other}` : ''}`;
      throw new MqError('PRECONDITION_FAILED', message);
    }
    this.#stored = lease;
    this.#renewedAtMs = atMs;
    this.#attempt = null;
  }
}

function isConflict(error: unknown): boolean {
  return isMqError(error) && error.message.includes('another command has changed');
}

function running(holder: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `nothing was changed, because another command is running: ${holder}. Wait for it or stop it; "raftmq migrate rollback" stops it too`,
  );
}
