import { type Readable } from 'node:stream';
import { MqError, UserShares, type ShareUser } from '@raftmq/base';
import { HttpError } from '../errors.js';

const MAX_TOTAL_BYTES = 64 * 1024 * 1024;
/** A body of this size, such as a login, is read whatever the other requests hold. */
const SMALL_BYTES = 8 * 1024;

/** Reads request bodies, and limits the memory that all unfinished requests hold together. */
export class BodyReader {
  readonly userShares = new UserShares({
    name: 'console_body_bytes',
    unit: 'bytes of unfinished requests at the console',
    remedy: 'send fewer large requests at once',
    limit: () => MAX_TOTAL_BYTES,
    used: () => this.#totalBytes,
  });
  #totalBytes = 0;

  /** @throws HttpError 413 beyond `limitBytes`, and MqError `TOO_MANY_REQUESTS` beyond the total */
  async read(stream: Readable, limitBytes: number, user: ShareUser): Promise<string> {
    const chunks: Buffer[] = [];
    let bytes = 0;
    try {
      // Destroying the stream would close the connection before the error is sent.
      for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
        const { length } = chunk as Buffer;
        if (bytes + length > SMALL_BYTES) this.userShares.check(user, length);
        this.add(user, length);
        bytes += length;
        if (bytes > limitBytes)
          throw new HttpError(413, 'PAYLOAD_TOO_LARGE', `the body exceeds ${limitBytes} bytes`);
        if (bytes > SMALL_BYTES && this.#totalBytes > MAX_TOTAL_BYTES)
          throw new MqError(
            'TOO_MANY_REQUESTS',
            'the console holds 64 MiB of requests; retry later',
          );
        chunks.push(chunk as Buffer);
      }
      return Buffer.concat(chunks).toString();
    } finally {
      this.add(user, -bytes);
    }
  }

  /** Counts bytes that a request holds; a negative number releases them. */
  add(user: ShareUser, bytes: number): void {
    this.#totalBytes += bytes;
    this.userShares.add(user, bytes);
  }
}
