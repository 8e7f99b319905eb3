import { type AddressShares } from '../address-shares.js';
import { type MessageMemory } from '../call.js';

/**
 * A request of up to this size needs no budget, so that route queries and heartbeats still work
 * when unfinished large requests have used up the budget.
 */
export const SMALL_REQUEST_BYTES = 2 * 1024;

type Budget = Pick<ByteBudget, 'take' | 'free'>;

/** A memory limit in bytes. A budget can be part of a larger budget, which also applies. */
export class ByteBudget {
  /** Limits what each address takes through {@link shareOf}. */
  shares: AddressShares | null = null;
  readonly #bytesMax: number;
  #whole: Budget | null;
  #usedBytes = 0;

  /** @param whole the parent budget */
  constructor(bytesMax: number, whole: Budget | null = null) {
    this.#bytesMax = bytesMax;
    this.#whole = whole;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** @returns false, without taking anything, if the budget is too small */
  take(sizeBytes: number): boolean {
    if (this.#usedBytes + sizeBytes > this.#bytesMax) return false;
    if (this.#whole?.take(sizeBytes) === false) return false;
    this.#usedBytes += sizeBytes;
    return true;
  }

  /** This budget for a connection from `host:port`. */
  shareOf(peer: string): Budget {
    const { shares } = this;
    if (shares === null) return this;
    return {
      take: (sizeBytes) => {
        if (!shares.take(peer, sizeBytes)) return false;
        if (this.take(sizeBytes)) return true;
        shares.free(peer, sizeBytes);
        return false;
      },
      free: (sizeBytes) => {
        shares.free(peer, sizeBytes);
        this.free(sizeBytes);
      },
    };
  }

  /** Returns all memory to the parent budget now, because its holder is about to be closed. */
  abandon(): void {
    this.#whole?.free(this.#usedBytes);
    this.#whole = null;
  }

  free(sizeBytes: number): void {
    this.#usedBytes -= sizeBytes;
    this.#whole?.free(sizeBytes);
  }
}

/** A size limit and a budget for the requests of one method, apart from those of the server. */
export class MethodMemory extends ByteBudget implements MessageMemory {
  readonly messageBytesMax: number;
  readonly wholeBytesMax = 1024 * 1024;

  /** @param bytesMax the limit for all partially received messages together */
  constructor(bytesMax: number, messageBytesMax = bytesMax) {
    super(bytesMax);
    this.messageBytesMax = messageBytesMax;
  }

  reserve(sizeBytes: number): boolean {
    return this.take(sizeBytes);
  }

  release(sizeBytes: number): void {
    this.free(sizeBytes);
  }
}
