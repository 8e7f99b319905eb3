import { isMqError } from '@raftmq/base';
import {
  encodeStatusResponse,
  statusCode,
  statusOf,
  type Status,
  peekStatusCode,
} from '@raftmq/protocol';
import { type RawMethod, type StreamWriter } from '@raftmq/rpc';
import {
  apiCall,
  requireClientId,
  requireOwnGroup,
  type ApiCall,
} from '../../cluster/forwarding/api-call.js';
import { countCall } from '../common/api-probe.js';
import { type MessagingMethod } from './permissions.js';
import { reportUnexpected, type ApiServices } from '../common/services.js';

/** The service that clients call. */
export const MESSAGING_SERVICE = 'apache.rocketmq.v2.MessagingService';

/** Path of a method of the messaging service. */
export function methodPath(method: MessagingMethod): string {
  return `/${MESSAGING_SERVICE}/${method}`;
}

/**
 * Wraps a unary handler. An error becomes a Status in a normal response, as SDKs expect: an
 * `MqError` with its code, anything else as a logged internal error.
 */
export function unaryMethod(
  services: ApiServices,
  method: MessagingMethod,
  handle: (call: ApiCall, request: Buffer) => Promise<Buffer>,
): RawMethod {
  const probe = services.probe.method(method);
  const { clock } = services;
  return {
    kind: 'unary',
    path: methodPath(method),
    // Not `async`, because every send and acknowledgment would pay for a suspended function.
    handler: (request, context) => {
      const startedMs = clock.monotonicMs();
      const call = apiCall(context, clock, services.settings.maxRequestTimeoutMs, startedMs);
      const respond = (response: Buffer): Buffer | Promise<Buffer> => {
        const code = peekStatusCode(response) ?? 0;
        countCall(probe, code, clock.monotonicMs() - startedMs);
        if (code !== statusCode.TOO_MANY_REQUESTS) return response;
        return services.quotas.slowDown(call.caller, request.length, response);
      };
      const fail = (error: unknown): Buffer | Promise<Buffer> =>
        respond(encodeStatusResponse(failureStatus(services, method, call, error)));
      try {
        requireClientId(call);
        requireOwnGroup(call, services.ownGroup);
        return handle(call, request).then(respond, fail);
      } catch (error) {
        return Promise.resolve(fail(error));
      }
    },
  };
}

/**
 * Wraps a server-streaming handler. `handle` may throw only before its first write; `fail` then
 * writes the error response.
 */
export function streamMethod(
  services: ApiServices,
  method: MessagingMethod,
  handle: (call: ApiCall, request: Buffer, writer: StreamWriter<Buffer>) => Promise<number>,
  fail: (writer: StreamWriter<Buffer>, status: Status, nowMs: number) => void,
): RawMethod {
  const probe = services.probe.method(method);
  const { clock } = services;
  return {
    kind: 'server-stream',
    path: methodPath(method),
    handler: async (request, writer, context) => {
      const startedMs = clock.monotonicMs();
      const call = apiCall(context, clock, services.settings.maxRequestTimeoutMs, startedMs);
      let code: number;
      try {
        requireClientId(call);
        requireOwnGroup(call, services.ownGroup);
        code = await handle(call, request, writer);
      } catch (error) {
        const status = failureStatus(services, method, call, error);
        fail(writer, status, clock.wallMs());
        code = status.code;
      }
      countCall(probe, code, clock.monotonicMs() - startedMs);
      if (code === statusCode.TOO_MANY_REQUESTS)
        await services.quotas.slowDown(call.caller, request.length, null);
    },
  };
}

function failureStatus(
  services: ApiServices,
  method: string,
  call: ApiCall,
  error: unknown,
): Status {
  if (!isMqError(error)) reportUnexpected(services, method, error);
  return statusOf(error, call.language);
}
