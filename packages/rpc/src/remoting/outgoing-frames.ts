import { concatBytes, Page } from '@raftmq/base';
import { type FrameContent } from './frame.js';

/** Below this size, copying a body is cheaper than passing more buffers to the socket. */
const UNCOPIED_BYTES_MIN = 16 * 1024;
/**
 * A body that fills less of its page is copied, so that an unread response, such as one that a filter
 * has thinned out, holds little more memory than the limits count.
 */
const UNCOPIED_FRACTION_MIN = 1 / 3;

/**
 * Collects the frames of one socket write. A large body in a pooled page is written from that page.
 * Everything between such bodies is copied into one chunk.
 */
export class OutgoingFrames {
  sizeBytes = 0;
  readonly chunks: Buffer[] = [];
  /** To be released when the socket has written the chunks. */
  readonly pages: Page[] = [];
  /** The parts to copy into the next chunk, and their pages. */
  #parts: Buffer[] = [];
  #partPages: Page[] = [];

  add(head: Buffer, { body = [], page }: FrameContent, bodyBytes: number): void {
    this.sizeBytes += head.length + bodyBytes;
    this.#parts.push(head);
    const parts = Buffer.isBuffer(body) ? [body] : body;
    const uncopied =
      page !== undefined && isWorthItsPage(bodyBytes, page) ? page.join(parts) : null;
    if (uncopied === null) {
      for (const part of parts) this.#parts.push(part);
      if (page !== undefined) this.#partPages.push(page);
      return;
    }
    this.endChunk();
    this.chunks.push(...uncopied);
    this.pages.push(page!);
  }

  /** Completes {@link chunks}. */
  endChunk(): void {
    const parts = this.#parts;
    // The head of the response to a large batch has several megabytes.
    if (parts.length === 1) this.chunks.push(parts[0]!);
    else if (parts.length > 1) {
      const page = new Page();
      this.chunks.push(concatBytes(parts, page));
      this.pages.push(page);
    }
    for (const page of this.#partPages) page.release();
    this.#parts = [];
    this.#partPages = [];
  }
}

function isWorthItsPage(bodyBytes: number, page: Page): boolean {
  return bodyBytes >= Math.max(UNCOPIED_BYTES_MIN, page.sizeBytes * UNCOPIED_FRACTION_MIN);
}
