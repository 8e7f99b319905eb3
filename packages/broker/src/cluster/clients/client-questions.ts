import { MqError, type CancelTimer, type Clock } from '@raftmq/base';
import { statusCode } from '@raftmq/protocol';
import { type GrpcClients, type ClientStream } from './grpc-clients.js';
import { type TelemetryCommand } from './telemetry-command.js';

/** A command to a client that wants an answer. */
export interface ClientQuestion {
  readonly clientId: string;
  /** Stands in the command, and in the answer. */
  readonly nonce: string;
  /** An encoded TelemetryCommand. */
  readonly command: Buffer;
  readonly timeoutMs: number;
}

export interface ClientResponse {
  /** Code of the client's Status. */
  readonly code: number;
  /** What it had to say: its stacks, or why it failed. */
  readonly text: string;
}

interface OpenQuestion {
  readonly nonce: string;
  readonly stream: ClientStream;
  readonly cancelTimeout: CancelTimer;
  readonly resolve: (response: ClientResponse) => void;
  readonly reject: (error: MqError) => void;
}

/** The caller's own deadline comes later; brokers answer within 60 s by default. */
const TIMEOUT_MAX_MS = 50_000;

/** Asks clients that have a Telemetry stream here, each about one thing at a time. */
export class ClientQuestions {
  readonly #registry: GrpcClients;
  readonly #clock: Clock;
  readonly #open = new Map<string, OpenQuestion>();

  constructor(registry: GrpcClients, clock: Clock) {
    this.#registry = registry;
    this.#clock = clock;
  }

  /**
   * @throws MqError BAD_REQUEST for the time, TOO_MANY_REQUESTS while the client owes another answer, PRECONDITION_FAILED when it has no stream here,
   *   does not read it or loses it, REQUEST_TIMEOUT, PAYLOAD_TOO_LARGE for its answer
   */
  async ask({ clientId, nonce, command, timeoutMs }: ClientQuestion): Promise<ClientResponse> {
    checkCommandTimeout(timeoutMs);
    if (this.#open.has(clientId)) {
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `client ${clientId} is answering another command; try again when that is done`,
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

  /** A client sent a command. @returns whether it is the answer that was waited for */
  responded(clientId: string, command: TelemetryCommand): boolean {
    const { status, threadStackTrace: stack, verifyMessageResult, verifyMessageCommand } = command;
    // The Node.js SDK refuses in the field of the question.
    const nonce = (stack ?? verifyMessageResult ?? verifyMessageCommand)?.nonce;
    if (nonce === undefined || this.#open.get(clientId)?.nonce !== nonce) return false;
    const text = stack?.threadStackTrace ?? '';
    this.#close(clientId)?.resolve({
      code: status?.code ?? statusCode.OK,
      text: text === '' ? (status?.message ?? '') : text,
    });
    return true;
  }

  /** The question that went out on this stream will not be answered. @returns whether there was one */
  failed(clientId: string, stream: ClientStream, error?: MqError): boolean {
    if (this.#open.get(clientId)?.stream !== stream) return false;
    this.#close(clientId)?.reject(error ?? disconnected(clientId));
    return true;
  }

  #close(clientId: string): OpenQuestion | undefined {
    const question = this.#open.get(clientId);
    question?.cancelTimeout();
    this.#open.delete(clientId);
    return question;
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
    `client ${clientId} has lost its connection, or does not read what it is sent`,
  );
}
