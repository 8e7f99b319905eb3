import { request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { text } from 'node:stream/consumers';
import { startConsole, type ApiError, type ConsoleOptions } from '@raftmq/console';
import { onCleanup } from './cleanup.js';
import { type Cluster } from './cluster.js';

export interface ConsoleResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- tests compare it with what they expect
  readonly json: any;
  /** The status and the error code, such as `403 READ_ONLY`, or `200`. */
  readonly outcome: string;
}

export interface CallOptions {
  /** A string is sent as it is. */
  readonly body?: object | string;
  /** Unlike `fetch`, these may include `host` and `origin`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The CA certificate for HTTPS. */
  readonly ca?: Buffer;
  readonly signal?: AbortSignal;
}

/** Starts a console in this process, until the current scope ends. @returns its URL */
export async function startTestConsole(
  { endpoints }: Cluster,
  options: Partial<ConsoleOptions> = {},
): Promise<string> {
  const running = await startConsole({ cluster: { endpoints }, port: 0, ...options });
  onCleanup(() => running.stop());
  return running.url;
}

/** Sends `METHOD /path` to a server. */
export function call(
  base: string,
  route: string,
  options: CallOptions = {},
): Promise<ConsoleResponse> {
  const [method, path] = route.split(' ') as [string, string];
  const { body, ca, signal } = options;
  const payload = typeof body === 'object' ? JSON.stringify(body) : body;
  const type =
    payload === undefined
      ? {}
      : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(payload) };
  const send = base.startsWith('https') ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    const headers = { ...type, ...options.headers };
    send(base + path, { method, headers, ca, signal, agent: false }, (response) => {
      text(response).then((content) => {
        const status = response.statusCode!;
        const isJson = response.headers['content-type']?.startsWith('application/json') === true;
        const json = isJson ? JSON.parse(content) : null;
        const outcome = `${status} ${(json as Partial<ApiError> | null)?.error?.code ?? ''}`.trim();
        resolve({ status, headers: response.headers, text: content, json, outcome });
      }, reject);
    })
      .on('error', reject)
      .end(payload);
  });
}
