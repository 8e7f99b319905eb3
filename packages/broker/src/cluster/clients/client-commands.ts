import { type peerProto } from '@raftmq/rpc';
import { MqError, type CancelTimer, type Clock } from '@raftmq/base';
import { statusCode } from '@raftmq/protocol';
import { type GrpcClients, type ClientStream } from './grpc-clients.js';
import { type TelemetryCommand } from './telemetry-command.js';

/** A Telemetry command that expects a response. */
export type ClientCommand = peerProto.AskClientRequest;

export interface ClientResponse {
  /** Code of the client's Status. */
  readonly code: number;
  /** The stack trace, or the reason for a failure. */
  readonly text: string;
}

interface PendingCommand {
  readonly nonce: string;
  readonly stream: ClientStream;
  readonly cancelTimeout: CancelTimer;
  readonly resolve: (response: ClientResponse) => void;
  readonly reject: (error: MqError) => void;
}

/** Less than the default `maxRequestTimeoutMs` (60 s), so that this timeout fires first. */
const TIMEOUT_MAX_MS = 50_000;

/**
 * Sends commands to local gRPC clients and awaits the responses, one command per client at a time.
 */
export class ClientCommands {
  readonly #registry: GrpcClients;
  readonly #clock: Clock;
  readonly #open = new Map<string, PendingCommand>();

  constructor(registry: GrpcClients, clock: Clock) {
    this.#registry = registry;
    this.#clock = clock;
  }

  /**
   * @throws MqError BAD_REQUEST for an invalid timeout; TOO_MANY_REQUESTS while another command is
   *   pending; PRECONDITION_FAILED if the stream is missing, unread or closed; REQUEST_TIMEOUT;
   *   PAYLOAD_TOO_LARGE for an oversized response
   */
  async invoke({ clientId, nonce, command, timeoutMs }: ClientCommand): Promise<ClientResponse> {
    checkCommandTimeout(timeoutMs);
    if (this.#open.has(clientId)) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `client ${clientId} is busy with another command; try again when that is done`,
      );
    }
    const stream = this.#registry.streamOf(clientId);
    if (stream?.send(command) !== true) throw disconnected(clientId);
    return new Promise((resolve, reject) => {
      const cancelTimeout = this.#clock.setTimer(timeoutMs, () => {
        this.#close(clientId)?.reject(commandTimedOut(clientId, timeoutMs));
      });
      this.#open.set(clientId, { nonce, stream, cancelTimeout, resolve, reject });
    });
  }

  /**
   * Handles a command from a client.
   * @returns whether it was the awaited response
   */
  responded(clientId: string, command: TelemetryCommand): boolean {
    const { status, threadStackTrace: stack, verifyMessageResult, verifyMessageCommand } = command;
    // The Node.js SDK puts the nonce of a rejection into the request's field.
    const nonce = (stack ?? verifyMessageResult ?? verifyMessageCommand)?.nonce;
    if (nonce === undefined || this.#open.get(clientId)?.nonce !== nonce) return false;
    const text = stack?.threadStackTrace ?? '';
    this.#close(clientId)?.resolve({
      code: status?.code ?? statusCode.OK,
      text: text === '' ? (status?.message ?? '') : text,
    });
    return true;
  }

  /**
   * Fails the command that is pending on this stream.
   * @returns whether there was one
   */
  failed(clientId: string, stream: ClientStream, error?: MqError): boolean {
    if (this.#open.get(clientId)?.stream !== stream) return false;
    this.#close(clientId)?.reject(error ?? disconnected(clientId));
    return true;
  }

  #close(clientId: string): PendingCommand | undefined {
    const pending = this.#open.get(clientId);
    pending?.cancelTimeout();
    this.#open.delete(clientId);
    return pending;
  }
}

/** @throws MqError BAD_REQUEST */
export function checkCommandTimeout(timeoutMs: number): void {
  if (timeoutMs >= 1 && timeoutMs <= TIMEOUT_MAX_MS) return;
  throw new MqError(
    'BAD_REQUEST',
    `the timeout of a client command must be 1 to ${TIMEOUT_MAX_MS} ms, not ${timeoutMs}`,
  );
}

export function commandTimedOut(clientId: string, timeoutMs: number): MqError {
  return new MqError(
    'REQUEST_TIMEOUT',
    `client ${clientId} did not respond within ${timeoutMs} ms: it is busy, blocked or disconnected, or its SDK does not support the command`,
  );
}

function disconnected(clientId: string): MqError {
  return new MqError(
    'PRECONDITION_FAILED',
    `client ${clientId} has lost its connection, or is not reading its Telemetry stream`,
  );
}
