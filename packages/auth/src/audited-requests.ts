/*
 * Records administrative requests with their results. The replica that the client called writes the
 * event, also when it forwards the request, because only that replica sees every outcome. A call that
 * has only the cluster secret is recorded by every replica that it reaches, even if it only reads.
 * The response waits for the event, so that a killed process does not lose that of a confirmed change.
 */

import { errorText, errorTable, isMqError, type CancelSignal } from '@raftmq/base';
import {
  hasUnknownOutcome,
  requestCode,
  responseCode,
  statusCode,
  type Status,
} from '@raftmq/protocol';
import {
  type CallContext,
  type Frame,
  type FrameContent,
  type RawMethod,
  type StreamWriter,
} from '@raftmq/rpc';
import { type AuditLog, type Change, type Outcome } from './audit-log.js';
import { type CheckedRequest } from './auth-requests.js';
import { callerOf, type Caller } from './caller.js';
import { FORWARDED_HEADER } from './cluster-secret.js';
import { BROKER_IDENTITY } from './identity.js';
import { REMOTING_AUDIT } from './remoting-audit.js';

/** How to read the requests and responses of a gRPC method that the audit log records. */
export interface GrpcAudit {
  /** False if the method only reads. A change needs current users. */
  readonly isChange: boolean;
  /** Whether the calls of clients are recorded too, and not only those with the cluster secret. */
  readonly recordsClients: boolean;
  /**
   * @param response null unless the call succeeded
   * @param isBroker whether the call is signed with the cluster secret
   * @returns null if this request changes nothing, such as a dry run
   */
  readonly change: (request: Buffer, response: Buffer | null, isBroker: boolean) => Change | null;
  readonly status: (response: Buffer) => Status;
}

const SUCCESS: Outcome = { result: 'success', error: '' };
const DISCONNECTED: Outcome = { result: 'failure', error: 'the client disconnected' };

function outcomeOfStatus({ code, message }: Status): Outcome {
  if (code === statusCode.OK) return SUCCESS;
  const isUnknown = code === errorTable.REQUEST_TIMEOUT.status;
  return { result: isUnknown ? 'unknown' : 'failure', error: message };
}

function outcomeOfError(error: unknown): Outcome {
  return outcomeOfStatus({ code: isMqError(error) ? error.status : 0, message: errorText(error) });
}

async function record(
  log: AuditLog,
  caller: Caller,
  outcome: Outcome,
  read: () => Change | null,
): Promise<void> {
  let change: Change | null;
  try {
    change = read();
  } catch {
    // The outcome says what is wrong with a malformed request.
    change = { resource: '' };
  }
  if (change !== null) await log.changed(caller, change, outcome);
}

/** A call that changes nothing. Tools poll, so its repetitions are counted. */
function readOf(request: CheckedRequest): Change {
  const [needed] = request.neededPermissions();
  const resource = needed === undefined ? '' : `${needed.kind}:${needed.name}`;
  return { resource, details: { readOnly: true }, repeats: 'stream' };
}

/** Wraps a gRPC method so that its calls are recorded. */
export function auditedMethod(log: AuditLog, raw: RawMethod, audit: GrpcAudit): RawMethod {
  const isRecorded = (context: CallContext): boolean => {
    const { isBroker, identity } = callerOf(context);
    if (!isBroker) return audit.recordsClients;
    // The call of a user was recorded by the broker that forwards it.
    return identity === BROKER_IDENTITY || context.header(FORWARDED_HEADER) === null;
  };
  const run = async <T extends Buffer | null>(
    request: Buffer,
    context: CallContext,
    call: () => Promise<T> | T,
  ): Promise<T> => {
    let outcome = DISCONNECTED;
    let response: T | null = null;
    try {
      response = await call();
      if (response !== null) outcome = outcomeOfStatus(audit.status(response));
      return response;
    } catch (error) {
      outcome = outcomeOfError(error);
      throw error;
    } finally {
      const succeeded = outcome === SUCCESS ? response : null;
      const caller = callerOf(context) as CheckedRequest;
      await record(log, caller, outcome, () => {
        const change = audit.change(request, succeeded, caller.isBroker);
        return change ?? (caller.isBroker ? readOf(caller) : null);
      });
    }
  };
  if (raw.kind === 'bidi') throw new Error(`${raw.path} streams requests, and cannot be audited`);
  if (raw.kind === 'unary')
    return {
      ...raw,
      handler: (request: Buffer, context: CallContext) =>
        isRecorded(context)
          ? run(request, context, async () => await raw.handler(request, context))
          : raw.handler(request, context),
    };
  return {
    ...raw,
    async handler(request, writer, context) {
      if (!isRecorded(context)) return raw.handler(request, writer, context);
      await run(request, context, async () => {
        const watched = new LastWrite(writer);
        await raw.handler(request, watched, context);
        return writer.closed ? null : watched.last;
      });
    },
  };
}

/** Remembers the last message of a stream, which has its final status. */
class LastWrite implements StreamWriter<Buffer> {
  last: Buffer | null = null;
  readonly #writer: StreamWriter<Buffer>;

  constructor(writer: StreamWriter<Buffer>) {
    this.#writer = writer;
  }

  get closed(): boolean {
    return this.#writer.closed;
  }

  get pending(): number {
    return this.#writer.pending;
  }

  get pendingBytes(): number {
    return this.#writer.pendingBytes;
  }

  write(message: Buffer): boolean {
    return this.#writer.write((this.last = message));
  }

  drained(): Promise<void> {
    return this.#writer.drained();
  }
}

const changeByCode = new Map<number, (typeof REMOTING_AUDIT)[keyof typeof requestCode]>(
  Object.entries(REMOTING_AUDIT).flatMap(([name, change]) => {
    const code = requestCode[name as keyof typeof requestCode];
    // The binary header format truncates the request code to 16 bits.
    return [code, code & 0xffff].map((one) => [one, change] as const);
  }),
);

/** Wraps a remoting handler so that the requests that change something are recorded. */
export function auditedHandler<Connection>(
  log: AuditLog,
  handle: (
    request: Frame,
    connection: Connection,
    caller: Caller,
    signal: CancelSignal,
  ) => Promise<FrameContent>,
): typeof handle {
  const audited: typeof handle = async (request, connection, caller, signal) => {
    // Handlers may replace the body.
    const original = { ...request };
    let outcome = SUCCESS;
    try {
      const response = await handle(request, connection, caller, signal);
      const { code, remark: error = `code ${code}` } = response;
      if (code !== responseCode.SUCCESS)
        outcome = { result: hasUnknownOutcome(response) ? 'unknown' : 'failure', error };
      return response;
    } catch (error) {
      outcome = outcomeOfError(error);
      throw error;
    } finally {
      const change = changeByCode.get(request.code)!;
      await record(log, caller, outcome, () => change(original, outcome === SUCCESS));
    }
  };
  return (request, connection, caller, signal) =>
    (changeByCode.get(request.code) ? audited : handle)(request, connection, caller, signal);
}
