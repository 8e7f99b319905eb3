import { createHmac } from 'node:crypto';
import { loadService, RpcChannel, type RpcError } from '@raftmq/rpc';
import { type ClientCredentials } from '@raftmq/client';

export const MESSAGING = 'apache.rocketmq.v2.MessagingService';
export const ADMIN = 'raftmq.admin.v1.Admin';

/** The headers of a call, signed as the official SDKs do. */
export function signedHeaders(credentials: ClientCredentials | null): Record<string, string> {
  const date = '20260101T000000Z';
  if (credentials === null) return { 'x-mq-date-time': date };
  const signature = createHmac('sha1', credentials.secretKey).update(date).digest('hex');
  return {
    'x-mq-date-time': date,
    authorization: `MQv2-HMAC-SHA1 Credential=${credentials.accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`,
  };
}

/** The fields that tests read from the responses of any service. */
export interface AnyResponse {
  readonly status?: { readonly code: number; readonly message: string } | null;
  readonly [field: string]: unknown;
}

/** An open call of any kind. */
export interface OpenCall {
  readonly responses: AnyResponse[];
  /** undefined while the call is open; null if it ended with OK. */
  failure: RpcError | null | undefined;
  readonly first: Promise<unknown>;
  readonly closed: Promise<unknown>;
  /** Aborts the call, as the exit of a client does. */
  readonly cancel: () => void;
}

/** Makes single gRPC calls as one user and one client, without the logic of an SDK. */
export class GrpcCaller {
  readonly channel: RpcChannel;
  readonly headers: Record<string, string>;

  constructor(address: string, credentials: ClientCredentials | null, clientId?: string) {
    this.channel = new RpcChannel({ address, tls: null });
    clientId ??= `client-of-${credentials?.accessKey}`;
    this.headers = { ...signedHeaders(credentials), 'x-mq-client-id': clientId };
  }

  /** Starts a call with one request. Only a bidirectional stream stays open for more. */
  open(name: string, request: object = {}, service = MESSAGING): OpenCall {
    const method = loadService(service).get(name)!;
    const canceled = new AbortController();
    const settings = { deadlineMs: null, headers: this.headers, signal: canceled.signal };
    const stream = this.channel.bidi(method.path, settings);
    let heard = (_: unknown): void => undefined;
    let ended = (_: unknown): void => undefined;
    const call: OpenCall = {
      responses: [],
      failure: undefined,
      first: new Promise((resolve) => (heard = resolve)),
      closed: new Promise((resolve) => (ended = resolve)),
      cancel: () => canceled.abort(),
    };
    stream.listen({
      message: (bytes) => heard(call.responses.push(method.response.decode(bytes) as AnyResponse)),
      ended: () => stream.end(),
      closed(failure) {
        call.failure = failure as RpcError | null;
        heard(null);
        ended(null);
      },
    });
    stream.write(method.request.encode(request));
    if (!['Telemetry', 'Register', 'Watch'].includes(name)) stream.end();
    return call;
  }

  /** @returns `CODE: text` of the first Status, `STATUS: text` of a failed call, or `responded` */
  async outcome(name: string, request: object = {}, service = MESSAGING): Promise<string> {
    const call = this.open(name, request, service);
    await call.first;
    const [first] = call.responses;
    if (first === undefined) return `${call.failure?.status}: ${call.failure?.message}`;
    const status = (
      service === MESSAGING ? first.status : first['result']
    ) as AnyResponse['status'];
    return status ? `${status.code}: ${status.message}` : 'responded';
  }

  close(): void {
    this.channel.close();
  }
}

/** A SendMessageRequest. */
export function sendRequest(topic: string, body = Buffer.from('body')): object {
  const systemProperties = { messageId: `01${Math.random().toString(16).slice(2)}` };
  return { messages: [{ topic: { name: topic }, systemProperties, body }] };
}
