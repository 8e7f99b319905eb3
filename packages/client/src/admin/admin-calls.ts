/*
 * How admin calls reach the cluster. `brokerGroups` is the only discovery: it finds every broker
 * group, whichever addresses the client was given. `#fanOut` calls them, and has three policies for
 * a broker group that is unavailable: `gather` returns it in `missing`, `broadcast` fails, and
 * `change` warns that it gets the change later. None of them omits a broker group silently.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatHostPort, MqError, parseHostPort } from '@raftmq/base';
import { decodeReason, NameserverClient, statusCode } from '@raftmq/protocol';
import { type adminProto, type CallSigner, type MethodOf, type ProtoInput } from '@raftmq/rpc';
import { addressesOf, parseEndpoints } from '../endpoints.js';
import { FailedAddresses } from '../failed-addresses.js';
import { CallHeaders } from '../headers.js';
import { createClientId } from '../ids.js';
import {
  type ClientOptions,
  compileClientOptions,
  type CompiledClientOptions,
} from '../options.js';
import { callFailure, isTransportFailure, statusToError } from '../status-error.js';
import { GrpcTransport } from './grpc-transport.js';
import { type AdminResponses, listPacer } from './long-lists.js';
import { type Pacer } from './pacer.js';
import { type BrokerGroupInfo, type MissingBrokerGroup, type MetadataChange } from './model.js';
import { isRefusal } from './refusal.js';
import { brokerGroupOf, downBrokerGroup, leaderFirst } from './replica-view.js';

/**
 * Options of an {@link AdminClient}. Set `namesrv`, `endpoints` or both. If both are set, the
 * NameServers are used.
 */
export interface AdminClientOptions extends Omit<ClientOptions, 'endpoints'> {
  /** NameServer addresses, as `host:port;host:port`. */
  readonly namesrv?: string;
  /** Broker gRPC addresses, as `host:port;host:port`. One reachable broker is enough. */
  readonly endpoints?: string;
  /**
   * Set it if you poll summaries, as a dashboard does. Summaries and `cluster.stats` then notice a
   * new broker group up to 5 seconds late, which saves two calls each. Long lists and
   * `cluster.diagnose` take longer, because the client leaves most of the core to other processes.
   * Default: false.
   */
  readonly polling?: boolean;
  /**
   * Signs calls with the cluster secret, instead of as a user.
   * @internal
   */
  readonly sign?: CallSigner;
}

/** The methods of the admin service that have one response. */
export type AdminMethod = MethodOf<adminProto.Admin>;
export type AdminRequest<M extends keyof adminProto.Admin> = ProtoInput<
  adminProto.Admin[M]['request']
>;
export type AdminResponse<M extends keyof adminProto.Admin> = AdminResponses[M];

type MethodReturning<T> = {
  [M in AdminMethod]: AdminResponse<M> extends T ? M : never;
}[AdminMethod];

/** The methods whose response reports success or failure in a `result` field. */
export type ResultMethod = MethodReturning<{ readonly result: adminProto.AdminResult | null }>;

/** The methods that report success or failure, in a `result` field or as their whole response. */
export type CheckedMethod = ResultMethod | MethodReturning<adminProto.AdminResult>;

/** Selects the broker groups of a call, and the failure that is expected from some of them. */
export interface FanOutOptions {
  /** Default: all broker groups. */
  readonly brokerGroup?: string | undefined;
  /** The result of an earlier discovery, to use instead of a new one. */
  readonly groups?: readonly BrokerGroupInfo[];
  /** Whether a polling client may use the broker groups that it found recently. */
  readonly isPolled?: boolean;
  /**
   * The error codes of a broker group that does not have the resource. Such an error fails the call
   * only if no broker group has the resource, and `isOptional` is not set.
   */
  readonly notFound?: MqError['code'] | readonly MqError['code'][];
  readonly isOptional?: boolean;
  readonly timeoutMs?: number;
}

export interface BrokerGroupResponse<M extends AdminMethod> {
  readonly brokerGroup: string;
  readonly response: AdminResponse<M>;
}

export interface Gathered<M extends AdminMethod> {
  readonly responses: readonly BrokerGroupResponse<M>[];
  readonly missing: readonly MissingBrokerGroup[];
}

/** Gives each broker group its own request, or skips it with null. */
type RequestOf<M extends AdminMethod> = (brokerGroup: string) => AdminRequest<M> | null;

/** A change needs a leader, so it may have to wait for an election. */
export const CHANGE_TIMEOUT_MS = 10_000;
/** A busy leader computes a summary slowly, because it serves its clients first. */
export const SUMMARY_TIMEOUT_MS = 10_000;
/** The options of a call for a summary. */
export const SUMMARY_CALL: FanOutOptions = { timeoutMs: SUMMARY_TIMEOUT_MS, isPolled: true };
/** See {@link AdminClientOptions.polling}. */
const RECENT_MS = 5_000;
const REST_MS = 10;
/** How long work in several calls waits for a broker group without a leader. */
export const ELECTION_WAIT_MS = 30_000;
const RETRY_MS = 250;

/** These respond with the internal addresses of brokers if they are called at an internal one. */
const LISTS_ADDRESSES: ReadonlySet<AdminMethod> = new Set(['GetRaftStatus', 'ListBrokerGroups']);

/** A broker group is down, has no leader, or runs a version that lacks the method. */
const UNAVAILABLE_CODES: ReadonlySet<string> = new Set<MqError['code']>([
  'HA_NOT_AVAILABLE',
  'REQUEST_TIMEOUT',
  'NOT_IMPLEMENTED',
]);

/** Discovers the broker groups and calls the admin service, with failover between replicas. */
export class AdminCalls {
  readonly #options: CompiledClientOptions;
  readonly #namesrv: NameserverClient | null;
  readonly #brokers: readonly string[];
  readonly #transport: GrpcTransport;
  readonly #failed = new FailedAddresses();
  /** The addresses of the admin API of brokers that have the setting `adminPort`. */
  readonly #adminAddresses = new Map<string, string>();
  readonly #isPolling: boolean;
  /** The last result of `brokerGroups` of a polling client, until a replica does not respond. */
  #recent: { readonly groups: readonly BrokerGroupInfo[]; readonly atMs: number } | null = null;

  /** @throws MqError CONFIG_INVALID if no address is given, or an address is malformed */
  constructor(options: AdminClientOptions) {
    const addresses = (text: string | undefined): readonly string[] =>
      text === undefined || text === '' ? [] : addressesOf(parseEndpoints(text));
    const namesrv = addresses(options.namesrv);
    this.#brokers = addresses(options.endpoints);
    if (namesrv.length + this.#brokers.length === 0) {
      throw new MqError('CONFIG_INVALID', 'no address is configured: set namesrv or endpoints');
    }
    this.#options = compileClientOptions({ ...options, endpoints: options.endpoints ?? '' });
    this.#isPolling = options.polling ?? false;
    this.#namesrv =
      namesrv.length === 0
        ? null
        : new NameserverClient({
            addresses: namesrv,
            tls: this.#options.tls,
            timeoutMs: this.#options.requestTimeoutMs,
          });
    const headers = new CallHeaders(this.#options, createClientId());
    this.#transport = new GrpcTransport(this.#options.tls, headers, options.sign);
  }

  close(): void {
    this.#namesrv?.close();
    this.#transport.close();
  }

  /** Lets a polling client wait between calls, so that it causes no burst of work. */
  async rest(turns: number): Promise<void> {
    if (this.#isPolling) await sleep(turns * REST_MS);
  }

  /** Paces the work on one long list. */
  pacer(): Pacer {
    return listPacer(this.#isPolling);
  }

  /** The broker groups that the NameServers list, or that have a reachable broker in `endpoints`. */
  async #seeds(): Promise<readonly BrokerGroupInfo[]> {
    const groups =
      this.#namesrv === null
        ? await this.#probe(this.#brokers)
        : (await this.#namesrv.cluster()).map(({ brokerGroup: name, ...rest }) => ({
            name,
            ...rest,
          }));
    if (groups.length === 0) {
      throw new MqError(
        'PRECONDITION_FAILED',
        'no broker is registered at the NameServer: start a broker with this NameServer in --namesrv-addr, or connect to brokers with endpoints',
      );
    }
    return [...groups].sort(byName);
  }

  /**
   * The addresses for a call that any broker group can serve, as alternatives in a stable order.
   * Unlike {@link brokerGroups}, this needs no permission at a broker.
   */
  async entryPoints(): Promise<readonly (readonly string[])[]> {
    if (this.#namesrv !== null)
      return (this.#recentGroups() ?? (await this.#seeds())).map(leaderFirst);
    return this.#failed.preferred(this.#brokers).map((address) => [address]);
  }

  /**
   * Every broker group of the cluster, ordered by name, including those that are down.
   * @param options `bestEffort`: if no broker provides the cluster's metadata, return the registered
   *   broker groups instead of failing. It is for reports that show which brokers are unreachable.
   * @throws MqError HA_NOT_AVAILABLE if no server responds, PRECONDITION_FAILED if there is none
   */
  async brokerGroups({ bestEffort = false } = {}): Promise<readonly BrokerGroupInfo[]> {
    const atMs = performance.now();
    const seeds = await this.#seeds();
    try {
      const groups = [...seeds, ...(await this.#others(seeds, bestEffort))].sort(byName);
      // A broker group that is down may return at any time.
      const isReusable = this.#isPolling && !groups.some(({ isDown }) => isDown);
      this.#recent = isReusable ? { groups, atMs } : null;
      return groups;
    } catch (error) {
      if (bestEffort) return seeds;
      throw error;
    }
  }

  /** @throws MqError BAD_REQUEST if the broker group is unknown, HA_NOT_AVAILABLE if it is down */
  async brokerGroup(name: string): Promise<BrokerGroupInfo> {
    const groups = [...(await this.#seeds())];
    if (!groups.some((group) => group.name === name)) groups.push(...(await this.#others(groups)));
    const found = groups.find((group) => group.name === name);
    if (found?.isDown) throw downError(found);
    if (found !== undefined) return found;
    throw new MqError(
      'BAD_REQUEST',
      `there is no broker group "${name}"; known are ${groups.map((group) => group.name).join(', ')}`,
    );
  }

  #recentGroups(): readonly BrokerGroupInfo[] | null {
    const recent = this.#recent;
    return recent !== null && performance.now() < recent.atMs + RECENT_MS ? recent.groups : null;
  }

  /** The broker groups that only the cluster's metadata names. */
  async #others(
    seeds: readonly BrokerGroupInfo[],
    bestEffort = false,
  ): Promise<readonly BrokerGroupInfo[]> {
    const { cluster, brokerGroups } = await this.unary(
      seeds.flatMap(leaderFirst),
      'ListBrokerGroups',
      {},
    );
    const others = brokerGroups.filter(({ name }) => !seeds.some((seed) => seed.name === name));
    const addresses = others.flatMap(({ replicas }) => replicas.map((one) => one.grpcAddress));
    // The NameServers list every broker group that runs, but `endpoints` need not.
    const running = await this.#probe(this.#namesrv === null ? addresses : []).catch(
      (error: MqError) => {
        // A broker group that refuses this client is not down.
        if (!bestEffort && !UNAVAILABLE_CODES.has(error.code)) throw error;
        return [];
      },
    );
    return others.map(
      (other) => running.find(({ name }) => name === other.name) ?? downBrokerGroup(cluster, other),
    );
  }

  /** Finds the broker groups of these brokers. The status with the highest term wins. */
  async #probe(addresses: readonly string[]): Promise<readonly BrokerGroupInfo[]> {
    const found = new Map<string, BrokerGroupInfo>();
    let failure: unknown = null;
    await Promise.all(
      addresses.map(async (address) => {
        try {
          const response = await this.unaryAt(address, 'GetRaftStatus', { withoutDigest: true });
          const before = found.get(response.brokerGroup);
          if (before === undefined || response.term > before.term) {
            found.set(response.brokerGroup, brokerGroupOf(response, address));
          }
        } catch (error) {
          // A broker that runs says more than one that does not respond.
          if (!isRefusal(failure)) failure = error;
        }
      }),
    );
    if (found.size === 0 && failure !== null) throw callFailure(failure);
    return [...found.values()];
  }

  /**
   * Calls the broker groups that are available, and returns the others in `missing`.
   * @throws MqError if no broker group responds, or one refuses the request
   */
  async gather<M extends CheckedMethod>(
    method: M,
    request: AdminRequest<M> | RequestOf<M>,
    options: FanOutOptions = {},
  ): Promise<Gathered<M>> {
    return this.#fanOut(await this.#select(options), method, request, options, () => true);
  }

  /**
   * Calls every broker group. If one is known to be down, none is called.
   * @throws MqError if a broker group is unavailable, or refuses the request
   */
  async broadcast<M extends CheckedMethod>(
    method: M,
    request: AdminRequest<M>,
    options: FanOutOptions = {},
  ): Promise<readonly BrokerGroupResponse<M>[]> {
    const groups = await this.#select(options);
    requireRunning(groups);
    return (await this.#fanOut(groups, method, request, options, () => false)).responses;
  }

  /**
   * Changes metadata that the broker groups share, at all of them that run. One that is down copies
   * the change from the others when it returns.
   */
  async change<M extends CheckedMethod>(
    method: M,
    request: AdminRequest<M>,
    options: FanOutOptions = {},
  ): Promise<MetadataChange> {
    const { missing } = await this.#fanOut(
      await this.#select(options),
      method,
      request,
      { timeoutMs: CHANGE_TIMEOUT_MS, ...options },
      ({ isDown }) => isDown === true,
    );
    return {
      warnings: missing.map(
        ({ brokerGroup }) =>
          `broker group ${brokerGroup} is down; it gets the change when it returns`,
      ),
    };
  }

  /** Deletes a topic or a consumer group, which needs every broker group. */
  async delete<M extends 'DeleteTopic' | 'DeleteGroup'>(
    method: M,
    request: AdminRequest<M>,
    options: FanOutOptions,
  ): Promise<MetadataChange> {
    await this.broadcast(method, request, { timeoutMs: CHANGE_TIMEOUT_MS, ...options });
    return { warnings: [] };
  }

  async #select({
    brokerGroup,
    groups,
    isPolled,
  }: FanOutOptions): Promise<readonly BrokerGroupInfo[]> {
    if (brokerGroup !== undefined) return [await this.brokerGroup(brokerGroup)];
    return groups ?? (isPolled === true ? this.#recentGroups() : null) ?? this.brokerGroups();
  }

  async #fanOut<M extends CheckedMethod>(
    groups: readonly BrokerGroupInfo[],
    method: M,
    request: AdminRequest<M> | RequestOf<M>,
    { notFound, isOptional, timeoutMs = this.#options.requestTimeoutMs }: FanOutOptions,
    mayBeMissing: (group: BrokerGroupInfo) => boolean,
  ): Promise<Gathered<M>> {
    const outcomes = await Promise.allSettled(
      groups.map(async (group) => {
        const own = typeof request === 'function' ? (request as RequestOf<M>)(group.name) : request;
        return own === null ? null : this.call(group, method, own, timeoutMs);
      }),
    );
    const responses: BrokerGroupResponse<M>[] = [];
    const missing: MissingBrokerGroup[] = [];
    let absent: MqError | undefined;
    for (const [i, outcome] of outcomes.entries()) {
      const { name: brokerGroup, isDown } = groups[i]!;
      if (outcome.status === 'fulfilled') {
        if (outcome.value !== null) responses.push({ brokerGroup, response: outcome.value });
        continue;
      }
      const failure = callFailure(outcome.reason);
      if ([notFound].flat().includes(failure.code)) {
        absent ??= failure;
        continue;
      }
      if (!UNAVAILABLE_CODES.has(failure.code)) throw failure;
      missing.push({
        brokerGroup,
        reason: isDown ? 'all of its replicas are down or unreachable' : failure.message,
      });
      if (!mayBeMissing(groups[i]!) || missing.length === groups.length)
        throw new MqError(failure.code, describeMissing(missing), { cause: failure });
    }
    if (responses.length === 0 && absent !== undefined && !isOptional)
      throw notFoundOr(absent, missing);
    return { responses, missing };
  }

  /**
   * Calls one broker group, given by itself or by its name.
   * @throws MqError if it is unavailable, or its response reports a failure
   */
  async call<M extends CheckedMethod>(
    to: BrokerGroupInfo | string,
    method: M,
    request: AdminRequest<M>,
    timeoutMs = CHANGE_TIMEOUT_MS,
  ): Promise<AdminResponse<M>> {
    const group = typeof to === 'string' ? await this.brokerGroup(to) : to;
    if (group.isDown) throw downError(group);
    const response = await this.unary(leaderFirst(group), method, request, timeoutMs);
    const result: unknown = 'result' in response ? response.result : response;
    checkResult(result as adminProto.AdminResult | null);
    return response;
  }

  /** Like {@link call}, but repeats an idempotent request while the broker group elects a leader. */
  async callAcrossElection<M extends CheckedMethod>(
    to: BrokerGroupInfo | string,
    method: M,
    request: AdminRequest<M>,
  ): Promise<AdminResponse<M>> {
    for (const endMs = performance.now() + ELECTION_WAIT_MS; ; await sleep(RETRY_MS)) {
      try {
        return await this.call(to, method, request);
      } catch (error) {
        const { code } = error as MqError;
        const isPassing = code === 'HA_NOT_AVAILABLE' || code === 'REQUEST_TIMEOUT';
        if (!isPassing || performance.now() > endMs) throw error;
      }
    }
  }

  /** Tries the addresses in order until one responds. Recently failed addresses come last. */
  async unary<M extends AdminMethod>(
    addresses: readonly string[],
    method: M,
    request: AdminRequest<M>,
    timeoutMs?: number,
  ): Promise<AdminResponse<M>> {
    if (addresses.length === 0)
      throw new MqError('HA_NOT_AVAILABLE', 'the broker group has no address');
    let failure: unknown;
    for (const address of this.#failed.preferred(addresses)) {
      try {
        return await this.unaryAt(address, method, request, timeoutMs);
      } catch (error) {
        failure = error;
        if (!isTransportFailure(error)) break;
        this.#failed.isolate(address);
        this.#recent = null;
      }
    }
    throw callFailure(failure);
  }

  /**
   * Makes one attempt at one address.
   * @throws RpcError with the status of the failed call
   */
  async unaryAt<M extends AdminMethod>(
    address: string,
    method: M,
    request: AdminRequest<M>,
    timeoutMs = this.#options.requestTimeoutMs,
  ): Promise<AdminResponse<M>> {
    const sent = LISTS_ADDRESSES.has(method) ? { ...request, calledAddress: address } : request;
    const call = (at: string): Promise<object> =>
      this.#transport.unary(at, method, sent, timeoutMs);
    const response = await call(this.#adminAddresses.get(address) ?? address).catch(
      (error: unknown) => call(this.#redirect(address, error)),
    );
    return response as AdminResponse<M>;
  }

  /** As {@link unaryAt}, for a server-streaming method. */
  async *streamAt<M extends MethodOf<adminProto.Admin, 'serverStream'>>(
    address: string,
    method: M,
    request: AdminRequest<M>,
    timeoutMs: number,
  ): AsyncIterable<AdminResponse<M>> {
    const call = (at: string): AsyncIterable<AdminResponse<M>> =>
      this.#transport.stream(at, method, request, timeoutMs) as AsyncIterable<AdminResponse<M>>;
    try {
      yield* call(this.#adminAddresses.get(address) ?? address);
    } catch (error) {
      yield* call(this.#redirect(address, error));
    }
  }

  /**
   * @returns the address of the admin API, if the error names its port
   * @throws any other error
   */
  #redirect(address: string, error: unknown): string {
    const { reason, detail } = decodeReason(error as Error);
    if (reason !== 'admin-port') {
      // The broker may have been restarted with another setting.
      if (isTransportFailure(error)) this.#adminAddresses.delete(address);
      throw error;
    }
    const adminAddress = formatHostPort(parseHostPort(address).host, parseInt(detail, 10));
    this.#adminAddresses.set(address, adminAddress);
    return adminAddress;
  }
}

/** The error for a resource that no broker group reported: it may be on one that is missing. */
function notFoundOr(notFound: MqError, missing: readonly MissingBrokerGroup[]): MqError {
  if (missing.length === 0) return notFound;
  return new MqError(
    'HA_NOT_AVAILABLE',
    `${describeMissing(missing)}, and on the others ${notFound.message}`,
  );
}

/**
 * Returns a result if it has the part of every broker group.
 * @throws MqError `HA_NOT_AVAILABLE` that names the broker groups in `missing`, if there are any
 */
export function requireComplete<T extends Record<'missing', readonly MissingBrokerGroup[]>>(
  result: T,
): T {
  if (result.missing.length === 0) return result;
  throw new MqError(
    'HA_NOT_AVAILABLE',
    `${describeMissing(result.missing)}; try again when it is back`,
  );
}

function describeMissing(missing: readonly MissingBrokerGroup[]): string {
  return missing
    .map(({ brokerGroup, reason }) => `broker group ${brokerGroup} is unavailable: ${reason}`)
    .join('; ');
}

/** @throws MqError HA_NOT_AVAILABLE if one of the broker groups is down */
export function requireRunning(groups: readonly BrokerGroupInfo[]): void {
  for (const group of groups) if (group.isDown) throw downError(group);
}

function downError(group: BrokerGroupInfo): MqError {
  const { name } = group;
  return new MqError(
    'HA_NOT_AVAILABLE',
    `broker group ${name} is down, or unreachable at ${leaderFirst(group).join(', ') || 'an unknown address'}; start it or check the connection, or run "raftmq cluster forget ${name}" if it is permanently lost`,
  );
}

function byName(a: BrokerGroupInfo, b: BrokerGroupInfo): number {
  return a.name < b.name ? -1 : 1;
}

/** @throws MqError if the result reports a failure */
export function checkResult(result: adminProto.AdminResult | null): void {
  const failure = resultError(result);
  if (failure !== null) throw failure;
}

/** The failure that a result reports, or null on success. */
export function resultError(result: adminProto.AdminResult | null): MqError | null {
  if (result === null || result.code === statusCode.OK) return null;
  return statusToError(result);
}
