import { assert, errorText, isMqError, type CancelTimer, type Logger } from '@raftmq/base';
import { type NodeId, type StateBlock } from '../core/types.js';
import { type StateInbox } from '../ports.js';
import { type StateTransferOptions } from './state-transfer-options.js';

/** Requests in a row without an answer, after which the transfer is given up. */
const OUTSTANDING_MAX = 10;
/** A full disk is tried again after this time, then after twice as long, and so on. */
const NO_SPACE_RETRY_MIN_MS = 5_000;
const NO_SPACE_RETRY_MAX_MS = 5 * 60_000;

/** A piece of a block takes at most this share of a retry time: heartbeats of the leader wait behind it (R17). */
const PIECE_TIME_SHARE = 0.25;
const PIECE_BYTES_MAX = 1024 * 1024;

interface Transfer {
  readonly number: number;
  readonly peer: NodeId;
  /** The block that was asked for. */
  block: number;
  outstanding: number;
  /** What came of it. */
  pieces: Buffer[];
  pieceBytes: number;
  askedAtMs: number;
  /** The inbox is busy with a block, or with being emptied: nothing is asked for. */
  busy: boolean;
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
  /** Draws the number of a transfer. */
  readonly drawNumber: () => number;
  /** The whole state is in the inbox, durably. Called once. */
  readonly received: () => void;
}

/**
 * Fetches the state of another replica, one block at a time: that bounds the memory at both ends, and a block that does
 * not come is asked for again. A transfer that breaks is begun anew when the leader next says that it is needed; after one
 * that found the disk full, this takes longer each time.
 */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  #transfer: Transfer | null = null;
  /** Until a transfer is complete. */
  #noSpace: NoSpace | null = null;
  #cancelTimer: CancelTimer = () => undefined;
  #receivedBytes = 0;
  /** How much is asked for at once: as much as came in time. */
  #pieceBytesMax: number;
  #complete = false;
  #stopped = false;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
    this.#pieceBytesMax = options.pieceBytesMin;
  }

  /** Bytes of state that came so far; null while none is being received, nor waited for because of {@link obstacle}. */
  get receivedBytes(): number | null {
    const wanted = this.#transfer !== null || this.#complete || this.#noSpace !== null;
    return wanted ? this.#receivedBytes : null;
  }

  /** Why no state is being received although this replica needs one; null = nothing is in the way. */
  get obstacle(): string | null {
    return this.#transfer === null ? (this.#noSpace?.reason ?? null) : null;
  }

  /** This replica needs the state of `peer`. Does nothing while one is on its way, or was received. */
  needed(peer: NodeId): void {
    if (this.#transfer !== null || this.#complete || this.#stopped) return;
    const { clock, drawNumber, inbox, logger } = this.#options;
    if (this.#noSpace !== null && clock.monotonicMs() < this.#noSpace.retryAtMs) return;
    const nothing = { block: 0, outstanding: 0, pieces: [], pieceBytes: 0, askedAtMs: 0 };
    const transfer = { number: drawNumber(), peer, ...nothing, busy: true };
    this.#transfer = transfer;
    this.#receivedBytes = 0;
    if (this.#noSpace === null) {
      const message = 'the log cannot bring this replica up to date: it takes over the state';
      logger.warn({ peer }, message);
    }
    this.#busyWith(transfer, () => inbox.begin(), 0);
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
        return this.#giveUp('the other replica does not know the transfer any more');
      case 'end':
        return this.#busyWith(transfer, () => inbox.finish(), null);
      case 'more':
        this.#receivedBytes += message.body.length;
        this.#learn(message.body.length, transfer);
        transfer.pieces.push(message.body);
        transfer.pieceBytes += message.body.length;
        if (transfer.pieceBytes < message.blockSizeBytes) return this.#ask(transfer);
        return this.#busyWith(transfer, () => inbox.write(blockOf(transfer)), transfer.block + 1);
    }
  }

  /** What came too late was too much; a full piece that came soon may be followed by one of twice its size. */
  #learn(sizeBytes: number, { askedAtMs }: Transfer): void {
    const { clock, retryMs, pieceBytesMin } = this.#options;
    const tookMs = Math.max(1, clock.monotonicMs() - askedAtMs);
    const inTimeBytes = Math.floor((sizeBytes * retryMs * PIECE_TIME_SHARE) / tookMs);
    if (inTimeBytes >= sizeBytes && sizeBytes < this.#pieceBytesMax) return;
    const mostBytes = Math.min(inTimeBytes, 2 * sizeBytes, PIECE_BYTES_MAX);
    this.#pieceBytesMax = Math.max(mostBytes, pieceBytesMin);
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelTimer();
    this.#transfer = null;
  }

  /** @param nextBlock what to ask for when `work` is done; null = that was the last one */
  #busyWith(transfer: Transfer, work: () => Promise<void>, nextBlock: number | null): void {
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
        this.#ask(transfer);
      },
      (error: unknown) => {
        if (this.#transfer !== transfer) return;
        const code = isMqError(error) ? error.code : null;
        if (code === 'BAD_REQUEST') this.#giveUp(errorText(error));
        else if (code === 'DISK_FULL') this.#waitForSpace(errorText(error));
        else this.#options.failed(error);
      },
    );
  }

  /** Said once: until there is room, each attempt ends in the same way. */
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
    if (before === null) logger.error({ peer, reason }, 'no room for the state of another replica');
  }

  #ask(transfer: Transfer): void {
    transfer.askedAtMs = this.#options.clock.monotonicMs();
    this.#askAgain(transfer);
  }

  #askAgain(transfer: Transfer): void {
    const { id: from, term, send, clock, retryMs } = this.#options;
    assert(!transfer.busy, 'a block is asked for when there is room for it');
    const { peer: to, number, block, pieceBytes: offset } = transfer;
    const what = { transfer: number, block, offset, sizeBytesMax: this.#pieceBytesMax };
    this.#cancelTimer();
    send({ kind: 'state-request', from, to, term: term(), ...what });
    this.#cancelTimer = clock.setTimer(retryMs, () => {
      transfer.outstanding++;
      if (transfer.outstanding < OUTSTANDING_MAX) this.#askAgain(transfer);
      else this.#giveUp('the other replica does not answer');
    });
  }

  #giveUp(reason: string): void {
    this.#cancelTimer();
    const { peer, block } = this.#transfer!;
    this.#transfer = null;
    this.#options.logger.warn(
      { peer, block, reason },
      'the state was not received; it begins anew',
    );
  }

  #finished(): void {
    const { logger, received } = this.#options;
    const { peer } = this.#transfer!;
    this.#transfer = null;
    this.#complete = true;
    this.#noSpace = null;
    logger.info({ peer, bytes: this.#receivedBytes }, 'state received: this replica starts anew');
    received();
  }
}

function blockOf({ pieces }: Transfer): Buffer {
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
}
