/*
 * The admin API: `raftmq.admin.v1.Admin`, which `AdminClient` and the `raftmq` CLI call to manage
 * topics, consumer groups, offsets, dead letters, transactions, replicas and backups.
 *
 * Each method is one `Operation` in the table of its resource. A method of `admin.proto` without an
 * operation does not compile, nor does an operation without a permission or an audit entry.
 */

import {
  callerOf,
  onCluster,
  shareUserOf,
  type AccessObserver,
  type Caller,
  type Change,
  type GrpcApi,
} from '@raftmq/auth';
import { clientMessageOf, isMqError, MqError } from '@raftmq/base';
import { statusCode, statusOf, encodeReason } from '@raftmq/protocol';
import {
  type adminProto,
  loadService,
  RpcError,
  type ProtoMethod,
  type RawMethod,
} from '@raftmq/rpc';
import { EMPTY_ENVELOPE } from '../../cluster/forwarding/envelope.js';
import { apiCall, requireOwnGroup, withEnvelope } from '../../cluster/forwarding/api-call.js';
import {
  type MetadataExchange,
  type SyncMetadataRequest,
} from '../../cluster/metadata/metadata-exchange.js';
import { CLUSTER_SERVICE } from '../../cluster/metadata/sync-call.js';
import { countCall } from '../common/api-probe.js';
import { reportFailure, type ApiServices } from '../common/services.js';
import { type AdminServices, type AdminOperations, type Operation } from './operation.js';
import { decodeLargeRequest, decodeRequest, isLargeRequest } from './wire/request.js';
import { writeLongResponse } from './wire/response.js';
import { AUDIT_OPERATIONS } from './audit.js';
import { BACKUP_OPERATIONS } from './backups.js';
import { BROKER_GROUP_OPERATIONS } from './broker-groups.js';
import { BROKER_OPERATIONS } from './brokers.js';
import { CLIENT_OPERATIONS } from './clients.js';
import { CONSUMER_GROUP_OPERATIONS } from './consumer-groups.js';
import { DEAD_LETTER_OPERATIONS } from './dead-letters.js';
import { LANE_OPERATIONS } from './lanes.js';
import { MESSAGE_OPERATIONS } from './messages.js';
import { MIGRATION_OPERATIONS } from './migration.js';
import { QUOTA_OPERATIONS } from './quotas.js';
import { RECORD_OPERATIONS } from './records.js';
import { REMEDY_OPERATIONS } from './remedies.js';
import { REPLICA_OPERATIONS } from './replicas.js';
import { SCRUB_OPERATIONS } from './scrub.js';
import { TOPIC_OPERATIONS } from './topics.js';
import { TRANSACTION_OPERATIONS } from './transactions.js';
import { USER_OPERATIONS } from './users.js';

const SERVICE = 'raftmq.admin.v1.Admin';

const OPERATIONS: AdminOperations = {
  ...TOPIC_OPERATIONS,
  ...CONSUMER_GROUP_OPERATIONS,
  ...REMEDY_OPERATIONS,
  ...LANE_OPERATIONS,
  ...DEAD_LETTER_OPERATIONS,
  ...CLIENT_OPERATIONS,
  ...MESSAGE_OPERATIONS,
  ...TRANSACTION_OPERATIONS,
  ...RECORD_OPERATIONS,
  ...USER_OPERATIONS,
  ...QUOTA_OPERATIONS,
  ...AUDIT_OPERATIONS,
  ...BROKER_OPERATIONS,
  ...REPLICA_OPERATIONS,
  ...SCRUB_OPERATIONS,
  ...BROKER_GROUP_OPERATIONS,
  ...BACKUP_OPERATIONS,
  ...MIGRATION_OPERATIONS,
};

type AnyOperation = Operation<object, object, unknown>;
type Result = adminProto.AdminResult;

const BY_NAME = new Map(Object.entries<object>(OPERATIONS) as [string, AnyOperation][]);
const OK: Result = { code: statusCode.OK, message: 'OK' };
/** Counted without its name, so that the topics which clients create cannot displace other events. */
const SPREAD_TOPIC: Change = {
  resource: 'Topic:*',
  details: { onDemand: true },
  repeats: 'stream',
};

/** Authorization of the admin API. A denial is a gRPC status: not every response has a result. */
export const adminApi: GrpcApi = {
  name: 'admin',
  acceptOutdatedUsers: [...BY_NAME].flatMap(
    ([name, { audit, isDiagnostic, outdatedUsersReason }]) =>
      (audit === null ? isDiagnostic : outdatedUsersReason) ? name : [],
  ),
  needOf(name) {
    const permission = BY_NAME.get(name)?.permission;
    if (typeof permission !== 'function') return permission;
    const method = loadService(SERVICE).get(name)!;
    const readsRequest = permission.length > 0;
    return ({ bytes }) => permission(readsRequest ? decodeRequest(method, bytes) : {});
  },
  auditOf(name) {
    const { audit, changesNothing } = BY_NAME.get(name)!;
    // Replicas poll each other's status.
    if (name === 'GetRaftStatus') return null;
    const method = loadService(SERVICE).get(name)!;
    const { response } = method;
    return {
      isChange: audit !== null && changesNothing !== true,
      recordsClients: audit !== null,
      change(requestBytes, responseBytes, isBroker) {
        if (audit === null) return null;
        const decoded: { dryRun?: boolean; createOnly?: boolean; onDemand?: boolean } =
          decodeRequest(method, requestBytes);
        if (decoded.dryRun === true) return null;
        if (isBroker && decoded.createOnly === true && decoded.onDemand === true)
          return SPREAD_TOPIC;
        return audit(decoded, responseBytes === null ? null : response.decode(responseBytes));
      },
      status(bytes) {
        const decoded: Partial<Result & { result: Result | null }> = response.decode(bytes);
        const { code = statusCode.OK, message = '' } = decoded.result ?? decoded;
        return { code, message };
      },
    };
  },
};

/**
 * Keeps the admin API off the client ports; see the setting `adminPort`. Brokers still forward admin
 * calls to the leader's gRPC port.
 */
export function onlyAtAdminPort(adminPort: number): AccessObserver {
  return {
    admit: ({ api, isBroker, connection }) =>
      api !== 'admin' || isBroker || connection?.localPort === adminPort
        ? null
        : new MqError(
            'PRECONDITION_FAILED',
            encodeReason('admin-port', `${adminPort} (setting adminPort)`),
          ),
  };
}

/** The methods of `raftmq.admin.v1.Admin`. */
export function adminMethods(services: AdminServices): readonly RawMethod[] {
  return Array.from(loadService(SERVICE), ([name, method]) => {
    const operation = BY_NAME.get(name)!;
    if (method.responseStream) return streamMethod(services, method, operation);
    if (operation.runsOn === 'replica') return replicaMethod(services, method, operation);
    return leaderMethod(services, method, charged(operation));
  });
}

/** Charges the changes of Normal users. */
function charged(operation: AnyOperation): AnyOperation {
  if (operation.audit === null) return operation;
  const handle: AnyOperation['handle'] = async (services, request, caller, envelope) => {
    const { writes } = services.quotas;
    const user = shareUserOf(caller);
    writes.inFlight.take(user);
    try {
      // A write budget must not keep its user from removing the quota.
      if (!Object.hasOwn(QUOTA_OPERATIONS, caller.method)) writes.admit(user);
      return await operation.handle(services, request, caller, envelope);
    } finally {
      writes.inFlight.add(user, -1);
    }
  };
  return { ...operation, handle };
}

/** `Cluster.SyncMetadata`, which only brokers call. It is forwarded like an admin operation. */
export function syncMetadataMethod(services: AdminServices, exchange: MetadataExchange): RawMethod {
  return leaderMethod(services, loadService(CLUSTER_SERVICE).get('SyncMetadata')!, {
    valuesMax: Infinity,
    handle: async ({ users }, request: SyncMetadataRequest) => {
      const response = await exchange.respond(request);
      if (!request.awaitFollowers) return response;
      return { ...response, unconfirmedIds: await users.sync.awaitFollowers() };
    },
  });
}

function leaderMethod<Request extends object>(
  services: AdminServices,
  method: ProtoMethod,
  {
    handle,
    beforeForwarding,
    valuesMax,
  }: Pick<Operation<Request, object, unknown>, 'handle' | 'beforeForwarding' | 'valuesMax'>,
): RawMethod {
  const { clock, forwarder, ownGroup, settings } = services;
  const probe = services.probe.method(`Admin.${method.name}`);
  return {
    kind: 'unary',
    path: method.path,
    handler: async (bytes, context) => {
      const startedMs = clock.monotonicMs();
      let call = apiCall(context, clock, settings.maxRequestTimeoutMs);
      const isSliced = isLargeRequest(bytes);
      let request = (isSliced ? null : decodeCounted(services, method, bytes)) as Request;
      let result = OK;
      let response: Buffer;
      try {
        if (isSliced)
          request = (await decodeLargeRequest(method, bytes, clock, valuesMax)) as Request;
        if (beforeForwarding !== undefined && call.hops === 0) {
          const moved = beforeForwarding(services, request);
          request = moved.request;
          call = withEnvelope(call, moved.envelope);
          bytes = isSliced
            ? await writeLongResponse(method.request, request, clock)
            : method.request.encode(request);
        }
        requireOwnGroup(call, ownGroup);
        response = await forwarder.unary(call, bytes, ownGroup, async () => {
          const reply = await handle(services, request, call.caller, call.envelope);
          return writeLongResponse(method.response, responseOf(method, OK, reply), clock);
        });
      } catch (error) {
        // The forwarding replica reads the gRPC status; UNAVAILABLE makes it find another leader.
        if (isMqError(error) && error.code === 'HA_NOT_AVAILABLE' && call.hops > 0)
          throw new RpcError('UNAVAILABLE', clientMessageOf(error), { cause: error });
        result = failureOf(services, method, call.caller, error);
        response = method.response.encode(responseOf(method, result));
      }
      countCall(probe, result.code, clock.monotonicMs() - startedMs);
      return response;
    },
  };
}

function replicaMethod(
  services: AdminServices,
  method: ProtoMethod,
  { handle, outdatedUsersReason }: AnyOperation,
): RawMethod {
  const probe = services.probe.method(`Admin.${method.name}`);
  return {
    kind: 'unary',
    path: method.path,
    handler: async (bytes, context) => {
      const request = decodeCounted(services, method, bytes);
      const caller = callerOf(context);
      if (outdatedUsersReason !== undefined && caller.isChecked) {
        await services.users.catchUp.run();
        caller.reauthorize();
      }
      let code = OK.code;
      let fields: object;
      try {
        fields = responseOf(method, OK, await handle(services, request, caller, EMPTY_ENVELOPE));
      } catch (error) {
        code = statusOf(error, 'RAFTMQ').code;
        if (!hasField(method, 'result') && !hasField(method, 'code')) throw error;
        fields = responseOf(method, failureOf(services, method, callerOf(context), error));
      } finally {
        countCall(probe, code, 0);
      }
      return writeLongResponse(method.response, fields, services.clock);
    },
  };
}

function streamMethod(
  services: AdminServices,
  method: ProtoMethod,
  { handle }: AnyOperation,
): RawMethod {
  return {
    kind: 'server-stream',
    path: method.path,
    handler: async (bytes, writer, context) => {
      const request = decodeCounted(services, method, bytes);
      try {
        const replies = handle(
          services,
          request,
          callerOf(context),
          EMPTY_ENVELOPE,
        ) as AsyncIterable<object>;
        for await (const reply of replies) {
          if (writer.closed) return;
          if (!writer.write(method.response.encode({ result: OK, ...reply })))
            await writer.drained();
        }
      } catch (error) {
        const result = failureOf(services, method, callerOf(context), error);
        writer.write(method.response.encode({ result }));
      }
    },
  };
}

/** Counts a request that is malformed or exceeds a limit as a failed call. */
function decodeCounted({ probe }: ApiServices, method: ProtoMethod, bytes: Buffer): object {
  try {
    return decodeRequest(method, bytes);
  } catch (error) {
    countCall(probe.method(`Admin.${method.name}`), statusCode.BAD_REQUEST, 0);
    throw error;
  }
}

/** A response has an `AdminResult` in its field `result`, or is one, or has none. */
function responseOf(method: ProtoMethod, result: Result, reply?: unknown): object {
  if (hasField(method, 'result')) return { result, ...(reply as object) };
  return hasField(method, 'code') ? result : (reply as object);
}

/** Whether the response type has the field. Decoding fills in the defaults of all fields. */
function hasField({ response }: ProtoMethod, field: string): boolean {
  return field in response.decode(Buffer.alloc(0));
}

/** Converts an error into a result. A caller who may run `raftmq doctor` gets its whole message. */
function failureOf(
  services: ApiServices,
  { name }: ProtoMethod,
  caller: Caller,
  error: unknown,
): Result {
  reportFailure(services, `Admin.${name}`, error);
  const { code, message } = statusOf(error, 'RAFTMQ');
  const isForOperator =
    isMqError(error) && error.message !== message && caller.may(onCluster('Get'));
  return { code, message: isForOperator ? error.message : message };
}
