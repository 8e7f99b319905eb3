import { isMqError, MqError } from '@raftmq/base';
import { callerOf, type Caller, type GrpcApi } from '@raftmq/auth';
import { statusCode, statusOf } from '@raftmq/protocol';
import {
  type adminProto,
  type ProtoComplete,
  loadService,
  RpcError,
  type ProtoMethod,
  type RawMethod,
} from '@raftmq/rpc';
import { apiCall, requireOwnGroup, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { reportUnexpected, type ApiServices } from '../common/services.js';
import { countCall } from '../common/api-probe.js';
import { auditOf } from './audited-methods.js';
import { writeLongResponse } from './long-response.js';
import { ADMIN_PERMISSIONS, type AdminMethod, type Names } from './permissions.js';

const SERVICE = 'raftmq.admin.v1.Admin';

type Result = adminProto.AdminResult;
type Request<M extends AdminMethod> = adminProto.Admin[M]['request'];
type Response<M extends AdminMethod> = adminProto.Admin[M]['response'];

/** Every field of a response. A list may be a generator, which is encoded in parts. */
type Fields<T> = {
  readonly [Field in keyof T]: T[Field] extends readonly (infer Element)[]
    ? Iterable<ProtoComplete<Element>>
    : ProtoComplete<T[Field]> | undefined;
};

/** What an `atLeader` handler returns: its response without the result. */
export type Reply<M extends AdminMethod> =
  Response<M> extends Result ? void : Fields<Omit<Response<M>, 'result'>>;

export const DONE: Result = { code: statusCode.OK, message: 'OK' };

/** Authorization of the admin API. A denial is a gRPC status: not every response has a result. */
export const adminApi: GrpcApi = {
  name: 'admin',
  diagnostics: ['GetRaftStatus', 'GetHealth', 'ListBrokerGroups'] satisfies AdminMethod[],
  auditOf: (method) => auditOf(method, loadService(SERVICE).get(method)!),
  needOf(method) {
    const need = ADMIN_PERMISSIONS[method as AdminMethod];
    if (typeof need !== 'function') return need;
    const { request } = loadService(SERVICE).get(method)!;
    return ({ bytes }) => need(decodeRequest<Names>(request, method, bytes));
  },
};

/** What the methods of the service have in common. */
export interface AdminContext {
  readonly services: ApiServices;
  readonly methods: ReadonlyMap<string, ProtoMethod>;
}

export function adminContext(services: ApiServices): AdminContext {
  return { services, methods: loadService(SERVICE) };
}

/** For responses that are just an `AdminResult`. */
export const asResult = (result: Result): object => result;
/** For responses with a `result` field next to their data. */
export const inResult = (result: Result, lists: object | void): object => ({ result, ...lists });

/** A method that runs on the leader; other replicas forward the request. */
export const atLeader: <M extends AdminMethod>(
  context: AdminContext,
  name: M,
  shape: (result: Result, lists: object | void) => object,
  handle: (request: Request<M>, caller: Caller) => Promise<Reply<M>>,
) => RawMethod = leaderMethod;

/** As {@link atLeader}, for a method of any service. */
export function leaderMethod<T extends object>(
  { services, methods }: AdminContext,
  name: string,
  shape: (result: Result, lists: object | void) => object,
  handle: (request: T, caller: Caller) => Promise<object | void>,
): RawMethod {
  const { path, request: requests, response: responses } = methods.get(name)!;
  const probe = services.probe.method(`Admin.${name}`);
  return {
    kind: 'unary',
    path,
    handler: async (bytes, context) => {
      const startedMs = services.clock.monotonicMs();
      const call = apiCall(context, services.clock, services.settings.maxRequestTimeoutMs);
      const request = decodeRequest<T>(requests, name, bytes);
      let code: number = statusCode.OK;
      let response: Buffer;
      try {
        requireOwnGroup(call, services.ownGroup);
        response = await services.forwarder.unary(call, bytes, services.ownGroup, async () =>
          writeLongResponse(
            responses,
            shape(DONE, await handle(request, call.caller)),
            services.clock,
          ),
        );
      } catch (error) {
        const result = failure(services, name, call, error);
        code = result.code;
        response = responses.encode(shape(result));
      }
      countCall(probe, code, services.clock.monotonicMs() - startedMs);
      return response;
    },
  };
}

/** A method that runs on the replica that was called. */
export function here<M extends AdminMethod>(
  { services, methods }: AdminContext,
  name: M,
  handle: (
    request: Request<M>,
    caller: Caller,
  ) => Fields<Response<M>> | Promise<Fields<Response<M>>>,
): RawMethod {
  const { path, request: requests, response } = methods.get(name)!;
  const probe = services.probe.method(`Admin.${name}`);
  return {
    kind: 'unary',
    path,
    handler: async (bytes, context) => {
      const request = decodeRequest<Request<M>>(requests, name, bytes);
      const fields = await handle(request, callerOf(context));
      const reply = await writeLongResponse(response, fields, services.clock);
      countCall(probe, statusCode.OK, 0);
      return reply;
    },
  };
}

export function decodeRequest<T extends object>(
  codec: ProtoMethod['request'],
  name: string,
  bytes: Buffer,
): T {
  try {
    return codec.decode(bytes) as T;
  } catch (error) {
    throw new MqError(
      'BAD_REQUEST',
      `the request is not a valid ${name}Request: ${(error as Error).message}`,
      { cause: error },
    );
  }
}

function failure(services: ApiServices, name: string, call: ApiCall, error: unknown): Result {
  // The forwarding replica reads the gRPC status; UNAVAILABLE makes it find another leader.
  if (isMqError(error) && error.code === 'HA_NOT_AVAILABLE' && call.hops > 0)
    throw new RpcError('UNAVAILABLE', error.message, { cause: error });
  return asFailure(services, name, error);
}

/** Converts an error into a result, and logs it if it is unexpected. */
export function asFailure(services: ApiServices, name: string, error: unknown): Result {
  if (!isMqError(error)) reportUnexpected(services, `Admin.${name}`, error);
  const { code, message } = statusOf(error, 'RAFTMQ');
  return { code, message };
}
