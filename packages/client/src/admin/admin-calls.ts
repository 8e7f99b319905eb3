import { setTimeout as sleep } from 'node:timers/promises';
import { formatHostPort, MqError, type Pacer, parseHostPort } from '@raftmq/base';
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
import { type BrokerGroupInfo, type MissingBrokerGroup } from './model.js';
import { brokerGroupOf, downBrokerGroup, leaderFirst } from './replica-view.js';

/**
 * Options of an {@link AdminClient}. Set `namesrv`, `endpoints` or both. If both are set, the
 * NameServers are used.
 */
export interface AdminClientOptions extends Omit<ClientOptions, 'endpoints'> {
  /** NameServer addresses, as `host:port;host:port`. */
  readonly namesrv?: string;
  /** Broker gRPC addresses, as `host:port;host:port`. Include a replica of every broker group. */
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

/** Selects the broker groups of a call, and the failure that is expected from some of them. */
export interface BroadcastOptions {
  /** Default: all broker groups. */
  readonly brokerGroup?: string | undefined;
  /** The error code of a broker group that does not have the resource. */
  readonly notFound?: MqError['code'];
  readonly timeoutMs?: number;
}

interface GatherOptions extends BroadcastOptions {
  /** Whether a polling client may use the broker groups that it found recently. */
  readonly isPolled?: boolean;
}

export interface BrokerGroupResponse<M extends AdminMethod> {
  readonly brokerGroup: string;
  readonly response: AdminResponse<M>;
}

type RequestOf<M extends AdminMethod> = (brokerGroup: string) => AdminRequest<M> | null;

/** A change needs a leader, so it may have to wait for an election. */
export const CHANGE_TIMEOUT_MS = 10_000;
/** A busy leader computes a summary slowly, because it serves its clients first. */
export const SUMMARY_TIMEOUT_MS = 10_000;
/** The options of a call for a summary. */
export const SUMMARY_CALL: GatherOptions = { timeoutMs: SUMMARY_TIMEOUT_MS, isPolled: true };
/** See {@link AdminClientOptions.polling}. */
const RECENT_MS = 5_000;
const REST_MS = 10;

/** A broker group is down, has no leader, or runs a version that lacks the method. */
const UNAVAILABLE_CODES: ReadonlySet<string> = new Set<MqError['code']>([
  'HA_NOT_AVAILABLE',
  'REQUEST_TIMEOUT',
  'NOT_IMPLEMENTED',
  'UNSUPPORTED',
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
  /** The last result of `allBrokerGroups` of a polling client, until a replica does not respond. */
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

  /**
   * The broker groups that have a registered or reachable replica, ordered by name.
   * @throws MqError HA_NOT_AVAILABLE if no server responds, PRECONDITION_FAILED if there is none
   */
  async brokerGroups(): Promise<readonly BrokerGroupInfo[]> {
    const groups =
      this.#namesrv === null
        ? await this.#discover(this.#brokers)
        : (await this.#namesrv.cluster()).map(({ brokerGroup, ...rest }) => ({
            name: brokerGroup,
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
      return (this.#recentGroups() ?? (await this.brokerGroups())).map(leaderFirst);
    return this.#failed.preferred(this.#brokers).map((address) => [address]);
  }

  /** As {@link brokerGroups}, plus the broker groups that are only in the cluster's metadata. */
  async allBrokerGroups(): Promise<readonly BrokerGroupInfo[]> {
    const atMs = performance.now();
    const groups = await this.#findAllBrokerGroups();
    // A broker group that is down may return at any time.
    const isReusable = this.#isPolling && !groups.some(({ isDown }) => isDown);
    this.#recent = isReusable ? { groups, atMs } : null;
    return groups;
  }

  #recentGroups(): readonly BrokerGroupInfo[] | null {
    const recent = this.#recent;
    return recent !== null && performance.now() < recent.atMs + RECENT_MS ? recent.groups : null;
  }

  async #findAllBrokerGroups(): Promise<readonly BrokerGroupInfo[]> {
    let groups = await this.brokerGroups();
    let names = new Set(groups.map(({ name }) => name));
    for (const group of groups) {
      const response = await this.unary(leaderFirst(group), 'ListBrokerGroups', {}).catch(
        () => null,
      );
      if (response === null) continue;
      let absent = response.brokerGroups.filter(({ name }) => !names.has(name));
      if (this.#namesrv === null) {
        // A broker group that is missing from `endpoints` may still be running.
        const addresses = absent.flatMap(({ replicas }) => replicas.map((one) => one.grpcAddress));
        const found = await this.#discover(addresses).catch(() => []);
        groups = [...groups, ...found.filter(({ name }) => !names.has(name))];
        names = new Set(groups.map(({ name }) => name));
        absent = absent.filter(({ name }) => !names.has(name));
      }
      const down = absent.map((known) => downBrokerGroup(response.cluster, known));
      return [...groups, ...down].sort(byName);
    }
    return groups;
  }

  /** Finds the broker groups of these brokers. The status with the highest term wins. */
  async #discover(addresses: readonly string[]): Promise<readonly BrokerGroupInfo[]> {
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
          failure = error;
        }
      }),
    );
    if (found.size === 0 && failure !== null) throw callFailure(failure);
    return [...found.values()];
  }

  /** Applies a change at the selected broker groups. `notFound` fails only if all report it. */
  async change<M extends MethodReturning<adminProto.AdminResult>>(
    method: M,
    request: AdminRequest<M>,
    { brokerGroup, notFound }: BroadcastOptions = {},
  ): Promise<void> {
    const groups = await this.select(brokerGroup);
    const outcomes = await Promise.all(
      groups.map(async (group) => {
        try {
          checkResult(await this.unary(leaderFirst(group), method, request, CHANGE_TIMEOUT_MS));
          return null;
        } catch (error) {
          return callFailure(error);
        }
      }),
    );
    const failures = outcomes.filter((outcome) => outcome !== null);
    const unexpected = failures.find((failure) => failure.code !== notFound);
    if (unexpected !== undefined) throw unexpected;
    if (failures.length > 0 && failures.length === outcomes.length) throw failures[0]!;
  }

  /** Calls the selected broker groups in parallel, and omits those that report `notFound`. */
  async broadcast<M extends ResultMethod>(
    method: M,
    request: AdminRequest<M>,
    { brokerGroup, notFound, timeoutMs }: BroadcastOptions,
  ): Promise<readonly BrokerGroupResponse<M>[]> {
    const groups = await this.select(brokerGroup);
    const responses = await Promise.all(
      groups.map(async (group) => {
        const response = await this.unary(leaderFirst(group), method, request, timeoutMs);
        const failure = resultError(response.result);
        if (failure === null) return [{ brokerGroup: group.name, response }];
        if (failure.code !== notFound) throw failure;
        return [];
      }),
    );
    return responses.flat();
  }

  /**
   * Like {@link broadcast}, but a broker group that is unavailable is reported instead of failing
   * the call. Use it only to read.
   * @param request a function gives each broker group its own request, or skips it with null
   * @throws MqError if no broker group responds, or one refuses the request
   */
  async gather<M extends ResultMethod>(
    method: M,
    request: AdminRequest<M> | RequestOf<M>,
    { brokerGroup: only, notFound, timeoutMs, isPolled }: GatherOptions = {},
  ): Promise<{
    readonly responses: readonly BrokerGroupResponse<M>[];
    readonly missing: readonly MissingBrokerGroup[];
  }> {
    const recent = isPolled === true ? this.#recentGroups() : null;
    const groups = await (only === undefined
      ? (recent ?? this.allBrokerGroups())
      : this.select(only));
    const outcomes = await Promise.all(
      groups.map(async (group) => {
        const brokerGroup = group.name;
        const own =
          typeof request === 'function' ? (request as RequestOf<M>)(brokerGroup) : request;
        if (own === null) return null;
        try {
          if (group.isDown) throw new MqError('HA_NOT_AVAILABLE', 'all of its replicas are down');
          const response = await this.unary(leaderFirst(group), method, own, timeoutMs);
          checkResult(response.result);
          return { brokerGroup, response };
        } catch (error) {
          const failure = callFailure(error);
          if (failure.code === notFound) return null;
          if (!UNAVAILABLE_CODES.has(failure.code)) throw failure;
          return { brokerGroup, failure };
        }
      }),
    );
    const failed = outcomes.flatMap((one) => (one?.failure === undefined ? [] : [one]));
    if (failed.length === groups.length) throw failed[0]!.failure;
    return {
      responses: outcomes.flatMap((one) =>
        one?.response === undefined
          ? []
          : [{ brokerGroup: one.brokerGroup, response: one.response }],
      ),
      missing: failed.map(({ brokerGroup, failure }) => ({ brokerGroup, reason: failure.message })),
    };
  }

  /** The broker group with this name, or all broker groups. */
  async select(name: string | undefined): Promise<readonly BrokerGroupInfo[]> {
    return name === undefined ? this.brokerGroups() : [await this.brokerGroup(name)];
  }

  /** @throws MqError BAD_REQUEST if the broker group is unknown */
  async brokerGroup(name: string): Promise<BrokerGroupInfo> {
    const groups = await this.brokerGroups();
    const found = groups.find((group) => group.name === name);
    if (found !== undefined) return found;
    throw new MqError(
      'BAD_REQUEST',
      `there is no broker group "${name}"; known are ${groups.map((group) => group.name).join(', ')}`,
    );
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
    const call = (at: string): Promise<object> =>
      this.#transport.unary(at, method, request, timeoutMs);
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
export function notFoundOr(notFound: MqError, missing: readonly MissingBrokerGroup[]): MqError {
  if (missing.length === 0) return notFound;
  const { brokerGroup, reason } = missing[0]!;
  return new MqError(
    'HA_NOT_AVAILABLE',
    `broker group ${brokerGroup} did not respond (${reason}), and on the others ${notFound.message}`,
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
