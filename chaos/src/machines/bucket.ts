import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream, mkdirSync, statSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';

/** How requests fail: with status 503, with a closed connection, or without any response. */
export const OUTAGES = ['error', 'reset', 'hang'] as const;
type Outage = (typeof OUTAGES)[number];

/** An S3 server with only the calls that the archive may rely on. It checks no signatures. */
export class Bucket {
  /** Uploads and reads count only for the data parts of archive files. */
  readonly counts = { uploads: 0, reads: 0, failures: 0 };
  readonly #directory: string;
  /** The parts of multipart uploads, by upload ID. */
  readonly #parts = new Map<string, Buffer[]>();
  readonly #server = createServer((request, response) => {
    this.#serve(request, response).catch(() => response.destroy());
  });
  #outage: Outage | null = null;
  #lastId = 0;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
  }

  /** @returns the URL of the server */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Also breaks off the requests in flight. */
  setOutage(outage: Outage | null): void {
    this.#outage = outage;
    this.#server.closeAllConnections();
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    if (this.#outage !== null) {
      this.counts.failures++;
      request.resume();
      if (this.#outage === 'error') return fail(response, 503, 'ServiceUnavailable');
      return this.#outage === 'reset' && response.destroy();
    }
    const { pathname, searchParams: query } = new URL(request.url!, 'http://bucket');
    const path = join(this.#directory, encodeURIComponent(pathname));
    const body = Buffer.concat(await request.toArray());
    // A listing of interrupted uploads is always empty.
    if (request.method === 'GET' && query.has('uploads')) return response.end('<Result></Result>');
    if (request.method === 'GET' || request.method === 'HEAD')
      return this.#read(path, request, response);
    response.setHeader('ETag', `"${createHash('md5').update(body).digest('hex')}"`);
    if (query.has('uploads')) {
      this.#parts.set(String(++this.#lastId), []);
      return response.end(`<Result><UploadId>${this.#lastId}</UploadId></Result>`);
    }
    const id = query.get('uploadId');
    const parts = id === null ? [body] : this.#parts.get(id);
    if (parts === undefined) return fail(response, 404, 'NoSuchUpload');
    if (query.has('partNumber')) parts[Number(query.get('partNumber')) - 1] = body;
    else {
      this.#parts.delete(id ?? '');
      if (request.method !== 'DELETE') await this.#write(path, parts);
      else if (id === null) await rm(path, { force: true });
    }
    return response.end(request.method === 'POST' ? '<Result></Result>' : '');
  }

  async #write(path: string, parts: readonly Buffer[]): Promise<void> {
    const temporary = join(this.#directory, String(++this.#lastId));
    await writeFile(temporary, parts);
    await rename(temporary, path);
    if (path.endsWith('.data')) this.counts.uploads++;
  }

  async #read(path: string, request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const sizeBytes = statSync(path, { throwIfNoEntry: false })?.size;
    if (sizeBytes === undefined) return fail(response, 404, 'NoSuchKey');
    const [range, from = 0, to = Infinity] = /(\d+)-(\d+)/.exec(request.headers.range ?? '') ?? [];
    const start = Number(from);
    const end = Math.min(Number(to), sizeBytes - 1);
    if (range) response.setHeader('Content-Range', `bytes ${start}-${end}/${sizeBytes}`);
    response.writeHead(range ? 206 : 200, { 'Content-Length': end + 1 - start });
    if (request.method === 'HEAD' || end < start) return response.end();
    if (path.endsWith('.data')) this.counts.reads++;
    return pipeline(createReadStream(path, { start, end }), response);
  }
}

function fail(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status).end(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`);
}
