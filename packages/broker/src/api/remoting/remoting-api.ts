/*
 * The remoting API: RocketMQ's 4.x protocol, for its Java and Go clients, `mqadmin` and the
 * Dashboard. Each request code maps to a `Method` in a file of this folder.
 *
 * Any replica accepts any request. A `here` method runs on the replica that holds the connection;
 * an `atLeader` method is forwarded to the leader and may run more than once after a failover.
 * Every failure becomes a response code. `node/servers.ts` passes the handler to the RPC server.
 */

import { errorTable, isMqError, MqError, Slicer, tryParseHostPort } from '@raftmq/base';
import {
  FORWARDED_GROUP_HEADER,
  isPoll,
  isWatchedPoll,
  serveWatchedPoll,
  type GuardedRemotingHandler,
  shareUserOf,
  REMOTING_AUDIT,
} from '@raftmq/auth';
import {
  byFieldName,
  checkRefusal,
  refusalsOf,
  REQUEST_HEADERS,
  responseCode,
  failureResponse,
  SUCCESS,
  requestCode,
  sentTopic,
  statusCode,
  statusOf,
  unsupportedResponse,
  Values,
  type Refusal,
} from '@raftmq/protocol';
import {
  decodeFrame,
  encodeFrame,
  frameFlag,
  loadService,
  RpcError,
  type CallContext,
  type Frame,
  type FrameContent,
  type peerProto,
  type ProtoComplete,
  type UnaryHandlers,
  type RemotingConnection,
} from '@raftmq/rpc';
import { type ClientSearch } from '../../cluster/clients/remoting-clients.js';
import { apiCall } from '../../cluster/forwarding/api-call.js';
import { EMPTY_ENVELOPE } from '../../cluster/forwarding/envelope.js';
import { isNotAvailable } from '../../cluster/forwarding/forwarder.js';
import { PEER_SERVICE } from '../../cluster/peers/peer-calls.js';
import { countCall, countRefusedEarly, countResponse } from '../common/api-probe.js';
import { reportFailure } from '../common/services.js';
import { type AttemptOutcome, type OneWaySend } from '../common/one-way-sends.js';
import { OVERLOAD_TEXT, type Send, type SendOutcome } from '../common/overload.js';
import { QuotaExceeded } from '../quota/tenants.js';
import {
  addToEnvelope,
  type Call,
  type Method,
  type Methods,
  type RemotingServices,
  type LeaderResponse,
  type RunAt,
} from './call.js';
import { clientMethods } from './clients.js';
import { popMethods } from './pop.js';
import { pullMethods } from './pull.js';
import { retryMethods } from './retries.js';
import { sendMethods } from './send.js';
import { createStaticTopic } from './static-topic.js';
import { configMethods } from './tool-config.js';
import { cleaningMethods } from './tool-cleaning.js';
import { liteMethods } from './tool-lite.js';
import { metadataMethods } from './tool-metadata.js';
import { toolQueryMethods } from './tool-queries.js';
import { statusMethods } from './tool-status.js';
import { userMethods } from './tool-users.js';
import { collect } from '../../cluster/peers/long-messages.js';

const METHODS: Methods = {
  ...sendMethods,
  ...retryMethods,
  ...pullMethods,
  ...popMethods,
  ...clientMethods,
  ...configMethods,
  ...toolQueryMethods,
  ...statusMethods,
  ...metadataMethods,
  ...cleaningMethods,
  ...liteMethods,
  ...userMethods,
  UPDATE_AND_CREATE_STATIC_TOPIC: { atLeader: createStaticTopic },
};
/** Remoting requests carry no deadline. Clients wait at most 30 s. */
const TIMEOUT_MS = 28_000;
/** A larger request reserves memory even if it carries no messages. */
const SMALL_BYTES_MAX = 8 * 1024;

/** The requests of SDKs that write every time, and those whose repetition writes nothing. */
const CHARGED: readonly string[] = [
  'ACK_MESSAGE',
  'CHANGE_MESSAGE_INVISIBLETIME',
  'LOCK_BATCH_MQ',
  'UNLOCK_BATCH_MQ',
];
const IDEMPOTENT: readonly string[] = [
  // Its handler charges each message.
  'BATCH_ACK_MESSAGE',
  'UPDATE_CONSUMER_OFFSET',
  'END_TRANSACTION',
  'RECALL_MESSAGE',
];

type Wrapped = ProtoComplete<peerProto.ForwardRemotingResponse>;

interface NamedMethod {
  readonly name: string;
  readonly method: Method;
  /** The header fields that the field table refuses. */
  readonly refusals: readonly Refusal[];
  /** Whether it waits for a proposal, and whether the leader charges it to the `WriteBudget`. */
  readonly isWrite: boolean;
  readonly isCharged: boolean;
}

/** Dispatches remoting requests, and forwards those that only the leader can handle. */
export class RemotingApi {
  readonly #services: RemotingServices;
  readonly #known = new Map<number, NamedMethod>();
  readonly #forwarding = loadService(PEER_SERVICE).get('ForwardRemoting')!;

  constructor(services: RemotingServices) {
    this.#services = services;
    const headers = new Map(byFieldName(REQUEST_HEADERS));
    for (const [name, method] of Object.entries(METHODS)) {
      const code = requestCode[name as keyof Methods];
      const isCharged = CHARGED.includes(name) || REMOTING_AUDIT[name as keyof Methods] !== null;
      const known = {
        isCharged,
        isWrite: isCharged || 'stores' in method || IDEMPOTENT.includes(name),
        name: `Remoting.${name}`,
        method,
        refusals: refusalsOf(headers.get(name) ?? {}),
      };
      // The binary header format truncates the request code to 16 bits.
      this.#known.set(code, known).set(code & 0xffff, known);
    }
  }

  readonly handler: GuardedRemotingHandler = (request, connection, caller, signal) => {
    const deadlineMs = this.#services.clock.wallMs() + TIMEOUT_MS;
    const { peer, id: connectionId } = connection;
    const fields = Values.ofHeader(request);
    const call = {
      request,
      fields,
      envelope: EMPTY_ENVELOPE,
      peer,
      caller,
      connectionId,
      signal,
      deadlineMs,
      send: null,
    };
    return this.#isOneWaySend(request)
      ? this.#storeOneWay(call, connection)
      : this.#respond(call, connection);
  };

  /** The methods of `raftmq.peer.v1.Peer` that concern remoting clients. */
  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    const { registry, remoting, membership, orderlyLocks: owners } = this.#services;
    return {
      ForwardRemoting: {
        unary: (forwarded, context) => this.#forwarded(forwarded, context),
      },
      FindRemotingClients: {
        unary: async (search) => {
          const { clock, directory } = this.#services;
          const clients = await collect(clock, registry.remoting.search(search as ClientSearch));
          // The response to a transaction check may have to be forwarded, and 4.9 names no topic in it.
          if (search.publishesTo !== '' && clients.length > 0)
            void directory.groupsOf(search.publishesTo);
          return { clients };
        },
      },
      AskRemotingClient: {
        async unary(question) {
          const response = await remoting.invokeLocal(question);
          return { frame: response === null ? undefined : encodeFrame(response) };
        },
      },
      NoteRemotingGroups: {
        unary(report) {
          membership.take(report);
          return {};
        },
      },
      NoteQueueOwner: {
        unary(decision) {
          owners.note(decision);
          return {};
        },
      },
    };
  }

  #isOneWaySend({ code, flag }: Frame): boolean {
    return (flag & frameFlag.ONE_WAY) !== 0 && 'isSend' in (this.#known.get(code)?.method ?? {});
  }

  /** @returns a response that nobody reads */
  async #storeOneWay(first: Call, connection: RemotingConnection): Promise<LeaderResponse> {
    const { oneWaySends, clock } = this.#services;
    const attempt: OneWaySend['attempt'] = (hasWaited) => {
      const deadlineMs = clock.wallMs() + TIMEOUT_MS;
      const call: Call = hasWaited ? { ...first, deadlineMs, send: null, isRefused: false } : first;
      const response = this.#respond(call, connection, hasWaited);
      return call.isRefused === true ? 'retry' : response.then(attemptOutcomeOf);
    };
    const { sizeBytes } = first.request;
    const topic = sentTopic(first.request);
    const user = shareUserOf(first.caller);
    await oneWaySends.store({ connection, topic, sizeBytes, user, attempt });
    return SUCCESS;
  }

  /**
   * @param connection null if another replica forwarded the request
   * @param hasWaited whether the users may have changed since the request was authorized
   */
  async #respond(
    call: Call,
    connection: RemotingConnection | null,
    hasWaited = false,
  ): Promise<LeaderResponse> {
    const services = this.#services;
    const { clock, probe } = services;
    const { code, sizeBytes } = call.request;
    const known = this.#known.get(code);
    if (known === undefined) {
      countCall(probe.method('Remoting.unknown'), errorTable.UNSUPPORTED.status, 0);
      if (code === requestCode.GET_ROUTEINFO_BY_TOPIC) {
        const host = tryParseHostPort(call.peer)?.host ?? call.peer;
        probe.routeQueries.add({ host }, clock.monotonicMs());
      }
      return unsupportedResponse(code, services.hint());
    }
    const { name, method, refusals } = known;
    const startedMs = clock.monotonicMs();
    let status: number = statusCode.OK;
    const user = shareUserOf(call.caller);
    let hasCapacity = false;
    let isCounted = false;
    let response: LeaderResponse;
    try {
      if (hasWaited) call.caller.reauthorize();
      for (const refusal of refusals) checkRefusal(refusal, call.request.fields[refusal.name]);
      if (user !== null && known.isWrite) {
        services.quotas.writes.inFlight.take(user);
        isCounted = true;
        if (known.isCharged && services.messaging.role.writable) services.quotas.writes.admit(user);
      }
      if (services.quotas.isActive) method.admit?.(services, call);
      if ('isSend' in method) {
        call.send = this.#admitSend(call, name, connection);
      } else if ('stores' in method || sizeBytes > SMALL_BYTES_MAX) {
        services.memory.enter(sizeBytes, user);
        hasCapacity = true;
      }
      const isLarge = 'stores' in method && method.isLarge?.(call.request) === true;
      if (isLarge) call = { ...call, slicer: new Slicer(clock, 'sends') };
      const waits = isLarge || ('stores' in method && services.largeSends.blocks(call.peer));
      response = await (waits && connection !== null
        ? this.#runInOrder(method, call, connection)
        : this.#run(method, call, connection));
    } catch (error) {
      reportFailure(services, name, error);
      const failure = isMqError(error) ? error : new MqError('INTERNAL_ERROR');
      status = statusOf(failure, 'OTHER').code;
      response = failureResponse(failure);
      if (failure instanceof QuotaExceeded && failure.limit.startsWith('consume'))
        response = { ...response, code: responseCode.FLOW_CONTROL };
      if (this.#isOneWaySend(call.request) && isTransient(failure)) {
        call.isRefused = true;
        response = { ...response, envelope: { isTransient: true } };
      }
    } finally {
      if (isCounted) services.quotas.writes.inFlight.add(user, -1);
      if (hasCapacity) services.memory.leave(sizeBytes, user);
    }
    if (call.send !== null) services.overload.leave(call.send, outcomeOf(response));
    const tookMs = clock.monotonicMs() - startedMs;
    const counts = probe.method(name);
    countCall(counts, status, tookMs);
    countResponse(counts, response.code, tookMs);
    const isRepeated = response.envelope?.isTransient === true;
    if (response.code !== responseCode.SYSTEM_BUSY || isRepeated) return response;
    return services.quotas.slowDown(call.caller, sizeBytes, response);
  }

  /**
   * After a refusal, the connection's next sends of the same user are decided from their headers.
   * @throws MqError see `Overload.enter`
   */
  #admitSend(
    { request, caller, peer }: Call,
    name: string,
    connection: RemotingConnection | null,
  ): Send {
    const { overload, probe, settings } = this.#services;
    const { code, language, version, compact } = request;
    const send = {
      sizeBytes: request.sizeBytes,
      user: shareUserOf(caller),
      peer,
      connection,
      waitedMs: caller.connection?.waitedMs?.() ?? 0,
      heldBackMs: 0,
      timeoutMs: request.flag & frameFlag.ONE_WAY ? Infinity : settings.remotingSendTimeoutMs,
      isForOtherGroup: false,
    };
    try {
      overload.enter(send);
      return send;
    } catch (error) {
      if (!isNotAvailable(error) && connection?.refusesFramesLike(request) === false) {
        const counts = probe.method(name);
        connection.refuseFramesEarly({
          like: { code, language, version, compact },
          credentials: caller.isChecked ? { AccessKey: caller.userName ?? '' } : {},
          response: failureResponse(error as MqError),
          ...overload.earlyDecision(send, connection, (count) => countRefusedEarly(counts, count)),
        });
      }
      throw error;
    }
  }

  #runInOrder(method: Method, call: Call, connection: RemotingConnection): Promise<LeaderResponse> {
    const run = (): Promise<LeaderResponse> => this.#run(method, call, connection);
    return this.#services.largeSends.inOrder(call.peer, call.slicer !== undefined, run);
  }

  async #run(
    method: Method,
    call: Call,
    connection: RemotingConnection | null,
  ): Promise<LeaderResponse> {
    const services = this.#services;
    if ('here' in method) {
      if (connection === null)
        throw new MqError('BAD_REQUEST', 'this request type cannot be forwarded');
      return method.here(services, call, connection);
    }
    if (connection === null) return method.atLeader(services, call);
    const more = method.before?.(services, call, connection);
    if (more !== undefined) addToEnvelope(call, more instanceof Promise ? await more : more);
    const routed = method.route?.(services, call, this.#runAt) ?? null;
    if (routed !== null) return routed;
    try {
      if (services.messaging.role.writable) return await method.atLeader(services, call);
    } catch (error) {
      if (!isNotAvailable(error)) throw error;
    }
    const hasLeader = services.messaging.role.leaderId !== null;
    if (method.withoutMaster !== undefined && !hasLeader && services.raftStatus().isWithoutMaster)
      return method.withoutMaster(services, call);
    const forward = (): Promise<LeaderResponse> =>
      this.#forward(call, 'stores' in method, async () => method.atLeader(services, call));
    return method.atFollower?.(services, call, forward) ?? forward();
  }

  readonly #runAt: RunAt = (brokerGroup, call) => {
    const { method } = this.#known.get(call.request.code)!;
    const { overload, ownGroup } = this.#services;
    const run = (): Promise<LeaderResponse> =>
      this.#forward(call, 'stores' in method, () => this.#run(method, call, null), brokerGroup);
    if (call.send === null || brokerGroup === ownGroup) return run();
    const to = { brokerGroup, sizeBytes: call.request.body.length };
    return overload.forward(call.send, to, run, outcomeOf);
  };

  async #forward(
    { request, envelope, peer, caller, connectionId, signal, deadlineMs, slicer }: Call,
    isSend: boolean,
    local: () => Promise<LeaderResponse>,
    brokerGroup = this.#services.ownGroup,
  ): Promise<LeaderResponse> {
    const { forwarder, clock } = this.#services;
    const context: CallContext = {
      path: this.#forwarding.path,
      caller,
      peer,
      deadlineMs,
      signal,
      header: () => null,
      headers: () => ({}),
      watchResponse: () => undefined,
      sendInitialMetadata: () => undefined,
    };
    const forwarded: ProtoComplete<peerProto.ForwardRemotingRequest> = {
      frame: encodeFrame(request, request),
      connectionId,
      envelope: envelope === EMPTY_ENVELOPE ? undefined : envelope,
    };
    // A send-back that waits for a quota would delay the other requests of its bundle.
    const mayWait =
      request.code === requestCode.CONSUMER_SEND_MSG_BACK && this.#services.quotas.isActive;
    const bytes = await forwarder[isSend && !mayWait ? 'bundled' : 'unary'](
      // Adding fields to a spread copy takes several microseconds in V8.
      Object.assign(apiCall(context, clock, TIMEOUT_MS), {
        isBusy: isSend ? this.#isBusy : undefined,
        isPoll: isPoll(request),
        takesLeases: request.code === requestCode.POP_MESSAGE,
      }),
      this.#forwarding.request.encode(forwarded),
      brokerGroup,
      async () => this.#forwarding.response.encode(wrap(await local())),
    );
    // The response to a batch names each of its messages in the header.
    if (slicer?.isDue === true) await slicer.pause();
    const response = this.#unwrap(bytes);
    if (slicer?.isDue === true) await slicer.pause();
    return response;
  }

  /** Decodes the response to a forwarded frame. */
  #unwrap(bytes: Buffer): LeaderResponse {
    const { frame, envelope } = this.#forwarding.response.decode(
      bytes,
    ) as peerProto.ForwardRemotingResponse;
    const response = wholeFrame(frame, Infinity);
    return envelope === null ? response : { ...response, envelope };
  }

  readonly #isBusy = (bytes: Buffer): boolean =>
    this.#unwrap(bytes).code === responseCode.SYSTEM_BUSY;

  async #forwarded(
    forwarded: peerProto.ForwardRemotingRequest,
    context: CallContext,
  ): Promise<Wrapped> {
    const { clock, messaging, ownGroup } = this.#services;
    const { peer, caller, deadlineMs } = apiCall(context, clock, TIMEOUT_MS);
    const request = wholeFrame(forwarded.frame);
    if (messaging.role.writable && context.header(FORWARDED_GROUP_HEADER) === ownGroup) {
      caller.reauthorize(request);
      const { connectionId } = forwarded;
      const envelope = forwarded.envelope ?? EMPTY_ENVELOPE;
      const fields = Values.ofHeader(request);
      const serve = (signal: CallContext['signal']): Promise<LeaderResponse> =>
        this.#respond(
          { request, fields, envelope, peer, caller, connectionId, signal, deadlineMs, send: null },
          null,
        );
      // The other replica does not cancel a request when it ends the client's poll.
      const response = await (isWatchedPoll(request, caller)
        ? serveWatchedPoll(request, caller, context.signal, serve)
        : serve(context.signal));
      if (
        response.code !== responseCode.SERVICE_NOT_AVAILABLE ||
        this.#services.disk.refusal !== null ||
        this.#services.disk.refusedTopics.size > 0
      ) {
        const wrapped = wrap(response);
        response.page?.release();
        return wrapped;
      }
    }
    throw new RpcError('UNAVAILABLE', 'this replica is not the leader of that broker group');
  }
}

/** After a timeout, the send may have been stored. Its repetition is then deduplicated. */
function isTransient(error: MqError): boolean {
  return error.isTransient === true || isNotAvailable(error) || error.code === 'REQUEST_TIMEOUT';
}

function outcomeOf({ code, remark }: FrameContent): SendOutcome {
  if (code === responseCode.SUCCESS || code === responseCode.SLAVE_NOT_AVAILABLE) return 'stored';
  if (code === responseCode.FLUSH_SLAVE_TIMEOUT) return 'slave-timeout';
  return remark === OVERLOAD_TEXT ? 'overloaded' : 'failed';
}

function attemptOutcomeOf(response: LeaderResponse): AttemptOutcome {
  if (response.envelope?.isTransient === true) return 'retry';
  return ['stored', 'slave-timeout'].includes(outcomeOf(response)) ? 'stored' : 'failed';
}

function wrap(response: LeaderResponse): Wrapped {
  // The encoder accepts an envelope that omits fields.
  return { frame: encodeFrame(response), envelope: response.envelope as Wrapped['envelope'] };
}

function wholeFrame(bytes: Buffer, headerBytesMax?: number): Frame {
  const frame = decodeFrame(bytes, headerBytesMax);
  if (frame === null)
    throw new MqError(
      'BAD_REQUEST',
      'the forwarded request or response is malformed or too large for a frame; request less data',
    );
  return frame;
}
