import { assert, isMqError, MqError } from '@raftmq/base';
import {
  decodeEndTransactionRequest,
  decodeReason,
  decodeStatusResponse,
  encodeStatusResponse,
  grpcSdk,
  isBlank,
  OK_STATUS,
  statusCode,
  statusOf,
  transactionResolution,
  transactionSource,
  type ClientLanguage,
  type EndTransactionRequest,
  peekStatusCode,
} from '@raftmq/protocol';
import { type RawMethod } from '@raftmq/rpc';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { unaryMethod } from './pipeline.js';
import { topicOf, type ApiServices } from '../common/services.js';
import { groupsToAsk } from './consume-target.js';

/**
 * EndTransaction: commits or rolls back a half message. The request does not name a broker group,
 * so it goes to all that have the topic, in parallel; the one that knows the transaction decides.
 */
export function endTransaction(services: ApiServices): RawMethod {
  return unaryMethod(services, 'EndTransaction', async (call, bytes) => {
    const request = decodeEndTransactionRequest(bytes);
    checkRequest(request);
    const topic = topicOf(request.topic, call);
    if (request.resolution === transactionResolution.UNSPECIFIED) {
      return encodeStatusResponse(OK_STATUS);
    }
    const response = decide(services, call, bytes, request, topic);
    return crashesOnError(call, request) ? ignoreLateDecision(response) : response;
  });
}

async function decide(
  services: ApiServices,
  call: ApiCall,
  bytes: Buffer,
  request: EndTransactionRequest,
  topic: string,
): Promise<Buffer> {
  const { forwarder, messaging, probe } = services;
  const { transactionId, resolution, source } = request;
  const atLeader = async (): Promise<Buffer> => {
    const commit = resolution === transactionResolution.COMMIT;
    const bodySizeBytes = await messaging.transactions.end(topic, transactionId, commit, source);
    if (bodySizeBytes > 0) probe.sent(topic, 1, bodySizeBytes, 'transaction');
    return encodeStatusResponse(OK_STATUS);
  };
  const found = await groupsToAsk(services, call, topic);
  const groups = found?.map(({ group }) => group) ?? [services.ownGroup];
  const calls = groups.map((group) => forwarder.unary(call, bytes, group, atLeader));
  return calls.length === 1 ? calls[0]! : ownerResponse(calls, call.language);
}

/** Whether an error could crash the client, because it may be responding to a transaction check. */
function crashesOnError(call: ApiCall, { source }: EndTransactionRequest): boolean {
  return (
    grpcSdk.crashesOnEndTransactionError(call) &&
    call.hops === 0 &&
    source === transactionSource.UNSPECIFIED
  );
}

/** Turns the error for a late or unknown decision into OK, keeping the error text. */
async function ignoreLateDecision(pending: Promise<Buffer>): Promise<Buffer> {
  let message: string;
  try {
    const response = await pending;
    if (peekStatusCode(response) !== statusCode.INVALID_TRANSACTION_ID) return response;
    message = decodeStatusResponse(response).message;
  } catch (error) {
    const isLate =
      isMqError(error) &&
      (error.code === 'INVALID_TRANSACTION_ID' || error.code === 'TOPIC_NOT_FOUND');
    if (!isLate) throw error;
    message = error.message;
  }
  return encodeStatusResponse({ code: statusCode.OK, message });
}

function checkRequest(request: EndTransactionRequest): void {
  if (isBlank(request.transactionId)) {
    throw new MqError(
      'INVALID_TRANSACTION_ID',
      'the transaction id is blank; use the one from the send response',
    );
  }
  const { resolution } = request;
  if (
    resolution < transactionResolution.UNSPECIFIED ||
    resolution > transactionResolution.ROLLBACK
  ) {
    throw new MqError('BAD_REQUEST', `the resolution ${resolution} is not known`);
  }
}

/**
 * The response of the broker group that knows the transaction. If none does, a failure takes
 * precedence over "unknown transaction": the broker group that failed may be the owner.
 */
async function ownerResponse(
  calls: readonly Promise<Buffer>[],
  language: ClientLanguage,
): Promise<Buffer> {
  assert(calls.length > 0, 'there is a group to ask');
  let unknownResponse: Buffer | null = null;
  let failure: unknown = null;
  const ownerResponses = calls.map(async (pending) => {
    const response = await pending.catch((error: unknown) => {
      if (isMqError(error) && error.code === 'INVALID_TRANSACTION_ID')
        return encodeStatusResponse(statusOf(error, language));
      failure = error;
      throw error;
    });
    if (!isUnknown(response)) return response;
    unknownResponse = response;
    throw new MqError('INVALID_TRANSACTION_ID', 'unknown transaction');
  });
  try {
    return await Promise.any(ownerResponses);
  } catch {
    if (failure !== null) throw failure as Error;
    return unknownResponse!;
  }
}

function isUnknown(response: Buffer): boolean {
  if (peekStatusCode(response) !== statusCode.INVALID_TRANSACTION_ID) return false;
  return decodeReason(decodeStatusResponse(response)).reason === 'unknown-transaction';
}
