import { createHmac } from 'node:crypto';
import { type CompiledClientOptions } from './options.js';

/** The SDK version that is reported to servers. */
export const CLIENT_VERSION = '5.1.0';

/** Header values by lowercase name. */
export type Headers = Readonly<Record<string, string>>;

/**
 * The headers of every call, including the authentication signature. They are rebuilt at most once
 * per second, when the date and its signature change.
 */
export class CallHeaders {
  readonly #options: CompiledClientOptions;
  readonly #fixed: Headers;
  readonly #perCall: (() => Headers) | undefined;
  #current: Headers = {};
  #second = -1;

  /** @param perCall returns headers that are added to one call, or that replace standard headers */
  constructor(options: CompiledClientOptions, clientId: string, perCall?: () => Headers) {
    this.#perCall = perCall;
    this.#options = options;
    this.#fixed = {
      'x-mq-client-id': clientId,
      'x-mq-language': 'RAFTMQ_NODE',
      'x-mq-client-version': CLIENT_VERSION,
      'x-mq-protocol': 'v2',
      'x-mq-namespace': options.namespace,
    };
  }

  /** @returns an object that the caller must not change */
  at(nowMs: number): Headers {
    const standard = this.#standard(nowMs);
    return this.#perCall === undefined ? standard : { ...standard, ...this.#perCall() };
  }

  #standard(nowMs: number): Headers {
    const second = Math.floor(nowMs / 1000);
    if (second === this.#second) return this.#current;
    this.#second = second;
    const dateTime = new Date(second * 1000).toISOString().replace(/[-:]|\.\d+/g, '');
    const { credentials } = this.#options;
    this.#current = {
      ...this.#fixed,
      'x-mq-date-time': dateTime,
      ...(credentials === null
        ? {}
        : {
            authorization:
              `MQv2-HMAC-SHA1 Credential=${credentials.accessKey}, SignedHeaders=x-mq-date-time, ` +
              `Signature=${sign(credentials.secretKey, dateTime)}`,
          }),
    };
    return this.#current;
  }
}

function sign(secretKey: string, text: string): string {
  return createHmac('sha1', secretKey).update(text).digest('hex').toUpperCase();
}
