import { MqError } from '@raftmq/base';
import { type BrokerGroupState, type MoveProgress, type RemainderKind } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import {
  type AdminCalls,
  type AdminRequest,
  type AdminResponse,
  CHANGE_TIMEOUT_MS,
  checkResult,
  type ResultMethod,
} from './admin-calls.js';
import { type BrokerGroupInfo } from './model.js';
import { leaderFirst } from './replica-view.js';

/** Options of {@link BrokerGroupsApi.list}. */
export interface ListBrokerGroupsOptions {
  /**
   * Also lists the broker groups that only the cluster's metadata names: those that are down, and
   * those that are missing from `endpoints`. Default: false.
   */
  readonly includeDown?: boolean | undefined;
}

/** Options of {@link BrokerGroupsApi.transferLeadership}. */
export interface TransferLeadershipOptions {
  /** The node ID of the new leader. Default: the most up-to-date follower. */
  readonly to?: number | undefined;
}

/** Options of {@link BrokerGroupsApi.decommission}. */
export interface DecommissionOptions {
  /** The kinds of remaining data that may be lost instead of being waited for. Default: none. */
  readonly abandon?: readonly RemainderKind[] | undefined;
}

/** Manages broker groups. Available as `AdminClient.brokerGroups`. */
export class BrokerGroupsApi {
  readonly #calls: AdminCalls;
  /** The others stop listing a broker group once it has left, but the last step must reach it. */
  readonly #lastSeen = new Map<string, BrokerGroupInfo>();

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Lists the broker groups, ordered by name.
   * @throws MqError `PRECONDITION_FAILED` if no broker is registered at the NameServer
   */
  list(options: ListBrokerGroupsOptions = {}): Promise<readonly BrokerGroupInfo[]> {
    return options.includeDown ? this.#calls.allBrokerGroups() : this.#calls.brokerGroups();
  }

  /**
   * Transfers the leadership of a broker group to another replica.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown
   */
  transferLeadership(name: string, options: TransferLeadershipOptions = {}): Promise<void> {
    return this.#calls.change(
      'TransferLeadership',
      { target: options.to ?? -1 },
      { brokerGroup: name },
    );
  }

  /** Returns the membership state of a broker group, as the first running broker group sees it. */
  async getState(name: string): Promise<BrokerGroupState> {
    const [first] = await this.#calls.brokerGroups();
    const response = await this.#call(first!, 'PrepareMove', { brokerGroup: name });
    return response.brokerGroupState as BrokerGroupState;
  }

  /**
   * Advances the joining of a broker group by one step. Repeat the call until the state is
   * `active`, `topicsMoving` is 0 and `awaited` is empty.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown, `HA_NOT_AVAILABLE` while any
   * broker group is down, or `PRECONDITION_FAILED` while a replica runs an older version
   */
  join(name: string): Promise<MoveProgress> {
    return this.#step(name, (group) => this.#call(group, 'JoinCluster', {}));
  }

  /**
   * Advances the decommissioning of a broker group by one step. Repeat the call until the state is
   * `left`, `topicsMoving` is 0 and `awaited` is empty.
   * @throws MqError as `join`, and `PRECONDITION_FAILED` for the last broker group
   */
  decommission(name: string, { abandon }: DecommissionOptions = {}): Promise<MoveProgress> {
    return this.#step(name, (group, readers) =>
      this.#call(group, 'DecommissionBrokerGroup', { readers, abandon }),
    );
  }

  /**
   * Removes a permanently lost broker group from the cluster's metadata.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown
   */
  async forget(name: string): Promise<void> {
    const [first] = await this.#calls.brokerGroups();
    await this.#calls.change('ForgetBrokerGroup', { name }, { brokerGroup: first!.name });
  }

  /** Checks that every broker group can take part, and then calls `advance` on the named one. */
  async #step(
    name: string,
    advance: (
      group: BrokerGroupInfo,
      readers: readonly adminProto.TopicReader[],
    ) => Promise<adminProto.MoveProgress>,
  ): Promise<MoveProgress> {
    const known = await this.#calls.allBrokerGroups();
    const own =
      known.find((group) => group.name === name) ??
      this.#lastSeen.get(name) ??
      (await this.#calls.brokerGroup(name));
    this.#lastSeen.set(name, own);
    const others = known.filter((group) => group.name !== name);
    const [, ...prepared] = await Promise.all(
      [own, ...others].map((group) => this.#call(group, 'PrepareMove', { brokerGroup: name })),
    );
    const { brokerGroupState, topicsMoving, awaited, remains } = await advance(
      own,
      prepared.flatMap(({ readers }) => readers),
    );
    const outdated = others.flatMap((group, i) =>
      prepared[i]!.brokerGroupState === brokerGroupState ? [] : group.name,
    );
    return {
      brokerGroupState: brokerGroupState as BrokerGroupState,
      topicsMoving,
      awaited: [...new Set([...awaited, ...outdated])],
      remains: remains.map((one) => ({ ...one, kind: one.kind as RemainderKind })),
    };
  }

  async #call<M extends ResultMethod>(
    group: BrokerGroupInfo,
    method: M,
    request: AdminRequest<M>,
  ): Promise<AdminResponse<M>> {
    if (group.isDown === true) {
      throw new MqError(
        'HA_NOT_AVAILABLE',
        `broker group ${group.name} is down; start it, or run "raftmq cluster forget ${group.name}" if it is permanently lost`,
      );
    }
    const response = await this.#calls.unary(
      leaderFirst(group),
      method,
      request,
      CHANGE_TIMEOUT_MS,
    );
    checkResult(response.result);
    return response;
  }
}
