import { assert } from '@raftmq/base';
import { RECEIPT_SECRET_SIZE_BYTES, ReceiptHandles, type ReceiptHandle } from '@raftmq/protocol';
import { type LeaderContext } from './context.js';

export interface ReceiptSecretOptions extends LeaderContext {
  readonly randomBytes: (sizeBytes: number) => Buffer;
}

/** The secret that signs receipt and recall handles. The first leader writes it to the log. */
export class ReceiptSecret {
  readonly #options: ReceiptSecretOptions;
  #proposed: Promise<unknown> | null = null;
  #handles: ReceiptHandles | null = null;

  constructor(options: ReceiptSecretOptions) {
    this.#options = options;
  }

  /** Whether the log has the secret. */
  get ready(): boolean {
    return this.#options.tables.shared.secret !== null;
  }

  /** Creates and parses receipt handles. Requires {@link ready}. */
  get handles(): ReceiptHandles {
    const { tables, brokerGroup } = this.#options;
    const { secret } = tables.shared;
    assert(
      secret !== null,
      'the secret of receipt handles is in the log before the first delivery',
    );
    return (this.#handles ??= new ReceiptHandles(secret, brokerGroup, this.#historyOf));
  }

  readonly #historyOf = (leaseId: number): number =>
    this.#options.tables.divergences.beforeLease(leaseId);

  /** Parses a receipt handle; null unless it was issued here for this group and topic. */
  parse(text: string, group: string, topic: string): ReceiptHandle | null {
    return this.ready ? this.handles.parse(text, group, topic) : null;
  }

  /** Called when leadership begins. Every earlier proposal is applied by now or never will be. */
  start(): void {
    this.#proposed = null;
    // The cached keys may be from before a divergence.
    this.#handles = null;
    queueMicrotask(() => {
      if (this.#options.leadership.refusal() === null) this.ensure().catch(() => undefined);
    });
  }

  /**
   * Proposes a secret if the log has none. Must complete before the first delivery.
   * @throws MqError if the proposal fails
   */
  ensure(): Promise<unknown> {
    if (this.ready) return Promise.resolve();
    if (this.#proposed !== null) return this.#proposed;
    const secret = this.#options.randomBytes(RECEIPT_SECRET_SIZE_BYTES);
    const proposed = this.#options.proposer.command({ kind: 'set-cluster-secret', secret });
    this.#proposed = proposed;
    // The next receive call tries again and reports any error to its client.
    proposed.catch(() => (this.#proposed = null));
    return proposed;
  }
}
