import { type CancelTimer } from '@raftmq/base';
import { type NodeId, type StateBlock, type StateRequest } from '../core/types.js';
import { type StateReader, type StateSource } from '../ports.js';
import { type StateTransferOptions } from './state-transfer-options.js';

/** A transfer is closed after this many retry intervals without a request. */
const IDLE_RETRIES = 30;
const EMPTY = Buffer.alloc(0);

interface CachedBlock {
  readonly block: number;
  readonly outcome: StateBlock['outcome'];
  readonly body: Buffer;
}

interface Transfer {
  readonly number: number;
  reader: StateReader | null;
  /** The last block read, kept for further pieces and retries; null before the first. */
  last: CachedBlock | null;
  busy: boolean;
  cancelTimer: CancelTimer;
}

export interface SnapshotSenderOptions extends StateTransferOptions {
  readonly source: StateSource;
}

/**
 * Serves snapshots of the saved state, one transfer per peer. Each transfer holds one block in
 * memory and one open reader, until the peer restarts the transfer or goes idle.
 */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #transfers = new Map<NodeId, Transfer>();
  /** Reads and closes in flight. */
  readonly #work = new Set<Promise<void>>();
  #stopped = false;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  received(request: StateRequest): void {
    if (this.#stopped) return;
    const { from, transfer: number, block } = request;
    let transfer = this.#transfers.get(from);
    if (transfer?.number !== number) {
      if (block > 0) return this.#respond(request, { block, outcome: 'unknown', body: EMPTY });
      if (transfer !== undefined) this.#close(from, transfer);
      transfer = { number, reader: null, last: null, busy: false, cancelTimer: () => undefined };
      this.#transfers.set(from, transfer);
    }
    this.#keepOpen(from, transfer);
    if (transfer.busy) return;
    if (transfer.last?.block === block) return this.#respond(request, transfer.last);
    if (block !== (transfer.last?.block ?? -1) + 1) return;
    transfer.busy = true;
    const abort = (error: unknown): void => {
      if (this.#options.source.isRecoverable?.(error) !== true) throw error;
      transfer.busy = false;
      this.#close(from, transfer);
    };
    this.#track(this.#sendNextBlock(transfer, request).catch(abort));
  }

  /** Resolves when all readers are closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    for (const [peer, transfer] of this.#transfers) this.#close(peer, transfer);
    while (this.#work.size > 0) await Promise.all(this.#work);
  }

  async #sendNextBlock(transfer: Transfer, request: StateRequest): Promise<void> {
    transfer.reader ??= await this.#options.source.open();
    const { reader } = transfer;
    const body = reader === null ? null : await reader.next();
    transfer.busy = false;
    if (this.#transfers.get(request.from) !== transfer) return reader?.close();
    // Nothing is saved yet; the peer will retry.
    if (reader === null) return;
    const { block } = request;
    transfer.last = { block, outcome: body === null ? 'end' : 'more', body: body ?? EMPTY };
    this.#respond(request, transfer.last);
  }

  #respond(request: StateRequest, { block, outcome, body }: CachedBlock): void {
    const { id, term, send } = this.#options;
    const { from: to, transfer, sizeBytesMax } = request;
    const offset = Math.min(request.offset, body.length);
    send({
      kind: 'state-block',
      from: id,
      to,
      term: term(),
      transfer,
      block,
      outcome,
      blockSizeBytes: body.length,
      offset,
      body: body.subarray(offset, offset + sizeBytesMax),
    });
  }

  /**
   * Resets the idle timer. The reader stays open after the last block too, because the entries that
   * follow the snapshot must be retained until the peer has restarted.
   */
  #keepOpen(peer: NodeId, transfer: Transfer): void {
    const { clock, retryMs } = this.#options;
    transfer.cancelTimer();
    transfer.cancelTimer = clock.setTimer(retryMs * IDLE_RETRIES, () => {
      this.#close(peer, transfer);
    });
  }

  #close(peer: NodeId, transfer: Transfer): void {
    transfer.cancelTimer();
    if (this.#transfers.get(peer) === transfer) this.#transfers.delete(peer);
    // If a read is in flight, it closes the reader when it completes.
    if (!transfer.busy && transfer.reader !== null) this.#track(transfer.reader.close());
  }

  #track(work: Promise<void>): void {
    const done = work.catch((error: unknown) => this.#options.failed(error));
    this.#work.add(done);
    void done.then(() => this.#work.delete(done));
  }
}
