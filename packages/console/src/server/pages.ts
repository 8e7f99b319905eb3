import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { extname, join, sep } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { inPieces } from '@raftmq/base';
import { type FastifyReply, type FastifyRequest } from 'fastify';
import { HttpError } from '../errors.js';
import { pagePolicy } from './browser-guard.js';

const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.png': 'image/png',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
  '.woff2': 'font/woff2',
};

/** The built web app. It is read into memory at startup, so no request names a file on disk. */
export class Pages {
  readonly #files = new Map<string, { bytes: Buffer; compressed?: Promise<Buffer> }>();
  readonly #index: string | undefined;

  constructor(directory: string, pathPrefix: string) {
    if (!existsSync(directory)) return;
    for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
      const path = join(directory, name);
      if (name === 'index.html')
        this.#index = readFileSync(path, 'utf8').replaceAll('%BASE%', `${pathPrefix}/`);
      else if (statSync(path).isFile())
        this.#files.set(name.replaceAll(sep, '/'), { bytes: readFileSync(path) });
    }
  }

  /** Responds with a file, or else with the app, which has a view for every other path. */
  async serve(path: string, request: FastifyRequest, reply: FastifyReply): Promise<unknown> {
    const file = this.#files.get(path);
    const isAsset = path.startsWith('assets/');
    if (file === undefined) {
      if (isAsset) throw new HttpError(404, 'NOT_FOUND', 'no such file; reload the page');
      if (this.#index === undefined)
        throw new HttpError(404, 'NOT_FOUND', 'the pages are not built; run "npm run build"');
      const nonce = randomBytes(18).toString('base64');
      void reply.type('text/html; charset=utf-8');
      void reply.header('content-security-policy', pagePolicy(nonce));
      return this.#index.replaceAll('%NONCE%', nonce);
    }
    void reply.type(TYPES[extname(path)] ?? 'application/octet-stream');
    void reply.header('vary', 'accept-encoding');
    // The name of an asset contains the hash of its content.
    if (isAsset) void reply.header('cache-control', 'public, max-age=31536000, immutable');
    const isCompressed = /\bgzip\b/.test(request.headers['accept-encoding'] ?? '');
    if (isCompressed) void reply.header('content-encoding', 'gzip');
    const body = isCompressed
      ? await (file.compressed ??= promisify(gzip)(file.bytes))
      : file.bytes;
    void reply.header('content-length', body.length);
    return inPieces(body);
  }
}
