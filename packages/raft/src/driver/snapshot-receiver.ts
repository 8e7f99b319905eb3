import { assert, errorText, isMqError, type CancelTimer, type Logger } from '@raftmq/base';
import { type NodeId, type StateBlock } from '../core/types.js';
import { type StateInbox } from '../ports.js';
import { type StateTransferOptions } from './state-transfer-options.js';

/** The transfer is abandoned after this many consecutive requests without a response. */
const OUTSTANDING_MAX = 10;
/** Bounds of the exponential backoff after the disk was full. */
const NO_SPACE_RETRY_MIN_MS = 5_000;
const NO_SPACE_RETRY_MAX_MS = 5 * 60_000;

/** A piece may take this fraction of `retryMs`, because heartbeats queue behind it (R17). */
const PIECE_TIME_FRACTION = 0.25;
const PIECE_BYTES_MAX = 1024 * 1024;

interface Transfer {
  readonly number: number;
  readonly peer: NodeId;
  /** The block being requested. */
  block: number;
  outstanding: number;
  /** The pieces of that block received so far. */
  pieces: Buffer[];
  pieceBytes: number;
  requestedAtMs: number;
  /** Whether the inbox is writing or being cleared. Nothing is requested meanwhile. */
  busy: boolean;
  /** The last block has arrived. */
  hasEnded?: true;
}

/** The disk was full, once or several times in a row. */
interface NoSpace {
  readonly reason: string;
  readonly retryAfterMs: number;
  readonly retryAtMs: number;
}

export interface SnapshotReceiverOptions extends StateTransferOptions {
  readonly inbox: StateInbox;
  readonly logger: Logger;
  /** Returns a random transfer ID. */
  readonly randomTransferId: () => number;
  /** Called once, when the whole snapshot is durable in the inbox. */
  readonly received: () => void;
}

/**
 * Fetches a snapshot one block at a time, which bounds memory at both ends, and retries lost
 * requests. A failed transfer restarts when the leader next reports that a snapshot is needed, with
 * exponential backoff if the disk was full.
 */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #transfer: Transfer | null = null;
  /** Cleared when a transfer completes. */
  #noSpace: NoSpace | null = null;
  #cancelTimer: CancelTimer = () => undefined;
  #receivedBytes = 0;
  /** The size of the next request, adapted to the measured throughput. */
  #pieceBytesMax: number;
  #complete = false;
  #stopped = false;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
    this.#pieceBytesMax = options.pieceBytesMin;
  }

  /** Snapshot bytes received; null unless a transfer is running, complete or blocked. */
  get receivedBytes(): number | null {
    const wanted = this.#transfer !== null || this.#complete || this.#noSpace !== null;
    return wanted ? this.#receivedBytes : null;
  }

  /** Why a needed snapshot is not being received; null if nothing blocks it. */
  get obstacle(): string | null {
    return this.#transfer === null ? (this.#noSpace?.reason ?? null) : null;
  }

  /** Whether a whole snapshot has arrived, so that the next start may install it. */
  get isFinal(): boolean {
    return this.#complete || this.#transfer?.hasEnded === true;
  }

  /** Abandons a transfer that is not final. The replica continues with its own log and state. */
  cancel(): void {
    this.#cancelTimer();
    this.#transfer = null;
    this.#noSpace = null;
  }

  /** Starts fetching a snapshot from `peer`, unless a transfer is running or complete. */
  needed(peer: NodeId): void {
    if (this.#transfer !== null || this.#complete || this.#stopped) return;
    const { clock, randomTransferId, inbox, logger } = this.#options;
    if (this.#noSpace !== null && clock.monotonicMs() < this.#noSpace.retryAtMs) return;
    const nothing = { block: 0, outstanding: 0, pieces: [], pieceBytes: 0, requestedAtMs: 0 };
    const transfer = { number: randomTransferId(), peer, ...nothing, busy: true };
    this.#transfer = transfer;
    this.#receivedBytes = 0;
    if (this.#noSpace === null) {
      const message = 'replica cannot catch up from the log; requesting a snapshot';
      logger.warn({ peer }, message);
    }
    this.#runInboxWork(transfer, () => inbox.begin(), 0);
  }

  received(message: StateBlock): void {
    const transfer = this.#transfer;
    if (transfer === null || transfer.busy || message.transfer !== transfer.number) return;
    if (message.from !== transfer.peer || message.block !== transfer.block) return;
    if (message.offset !== transfer.pieceBytes) return;
    const { inbox } = this.#options;
    transfer.outstanding = 0;
    switch (message.outcome) {
      case 'unknown':
        return this.#abort('the sender has closed the transfer');
      case 'end':
        transfer.hasEnded = true;
        return this.#runInboxWork(transfer, () => inbox.finish(), null);
      case 'more':
        this.#receivedBytes += message.body.length;
        this.#adjustPieceSize(message.body.length, transfer);
        transfer.pieces.push(message.body);
        transfer.pieceBytes += message.body.length;
        if (transfer.pieceBytes < message.blockSizeBytes) return this.#requestPiece(transfer);
        return this.#runInboxWork(
          transfer,
          () => inbox.write(blockOf(transfer)),
          transfer.block + 1,
        );
    }
  }

  /** Shrinks the piece size after a slow piece, and at most doubles it after a fast, full piece. */
  #adjustPieceSize(sizeBytes: number, { requestedAtMs }: Transfer): void {
    const { clock, retryMs, pieceBytesMin } = this.#options;
    const tookMs = Math.max(1, clock.monotonicMs() - requestedAtMs);
    const inTimeBytes = Math.floor((sizeBytes * retryMs * PIECE_TIME_FRACTION) / tookMs);
    if (inTimeBytes >= sizeBytes && sizeBytes < this.#pieceBytesMax) return;
    const mostBytes = Math.min(inTimeBytes, 2 * sizeBytes, PIECE_BYTES_MAX);
    this.#pieceBytesMax = Math.max(mostBytes, pieceBytesMin);
  }

  stop(): void {
    this.#stopped = true;
    this.cancel();
  }

  /** @param nextBlock the block to request after `work`; null if the transfer is then complete */
  #runInboxWork(transfer: Transfer, work: () => Promise<void>, nextBlock: number | null): void {
    this.#cancelTimer();
    transfer.busy = true;
    work().then(
      () => {
        if (this.#transfer !== transfer) return;
        transfer.busy = false;
        if (nextBlock === null) return this.#finished();
        transfer.block = nextBlock;
        transfer.pieces = [];
        transfer.pieceBytes = 0;
        this.#requestPiece(transfer);
      },
      (error: unknown) => {
        if (this.#transfer !== transfer) return;
        const code = isMqError(error) ? error.code : null;
        if (code === 'BAD_REQUEST') this.#abort(errorText(error));
        else if (code === 'DISK_FULL') this.#waitForSpace(errorText(error));
        else this.#options.failed(error);
      },
    );
  }

  /**
   * Backs off after a full disk. Logs only the first failure, because retries fail the same way.
   */
  #waitForSpace(reason: string): void {
    const { clock, logger } = this.#options;
    const before = this.#noSpace;
    const retryAfterMs =
      before === null
        ? NO_SPACE_RETRY_MIN_MS
        : Math.min(2 * before.retryAfterMs, NO_SPACE_RETRY_MAX_MS);
    this.#noSpace = { reason, retryAfterMs, retryAtMs: clock.monotonicMs() + retryAfterMs };
    this.#receivedBytes = 0;
    const { peer } = this.#transfer!;
    this.#transfer = null;
    if (before === null) logger.error({ peer, reason }, 'no disk space for the snapshot');
  }

  #requestPiece(transfer: Transfer): void {
    transfer.requestedAtMs = this.#options.clock.monotonicMs();
    this.#sendRequest(transfer);
  }

  #sendRequest(transfer: Transfer): void {
    const { id: from, term, send, clock, retryMs } = this.#options;
    assert(!transfer.busy, 'a block is requested only while the inbox is idle');
    const { peer: to, number, block, pieceBytes: offset } = transfer;
    const what = { transfer: number, block, offset, sizeBytesMax: this.#pieceBytesMax };
    this.#cancelTimer();
    send({ kind: 'state-request', from, to, term: term(), ...what });
    this.#cancelTimer = clock.setTimer(retryMs, () => {
      transfer.outstanding++;
      if (transfer.outstanding < OUTSTANDING_MAX) this.#sendRequest(transfer);
      else this.#abort('the sender does not respond');
    });
  }

  #abort(reason: string): void {
    this.#cancelTimer();
    const { peer, block } = this.#transfer!;
    this.#transfer = null;
    this.#options.logger.warn(
      { peer, block, reason },
      'snapshot transfer failed; it will be retried',
    );
  }

  #finished(): void {
    const { logger, received } = this.#options;
    const { peer } = this.#transfer!;
    this.#transfer = null;
    this.#complete = true;
    this.#noSpace = null;
    logger.info(
      { peer, bytes: this.#receivedBytes },
      'snapshot received; restarting the replica to install it',
    );
    received();
  }
}

function blockOf({ pieces }: Transfer): Buffer {
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
}
