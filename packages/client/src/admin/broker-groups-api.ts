import { type BrokerGroupState, type MoveProgress, type RemainderKind } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { type AdminCalls, CHANGE_TIMEOUT_MS } from './admin-calls.js';
import { type BrokerGroupInfo } from './model.js';

/** The topics whose sends a drain does not move to other broker groups. */
export interface DrainResult {
  /** FIFO and LITE topics. They stay writable on the broker group, to keep their order. */
  readonly orderedTopics: readonly string[];
  /** No other broker group accepts their messages, so sends to them fail. */
  readonly unwritableTopics: readonly string[];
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
  /** Changes nothing; `remains` then has what `abandon` would lose now. Default: false. */
  readonly dryRun?: boolean | undefined;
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
   * Lists the broker groups, ordered by name, including those that are down.
   * @param options `bestEffort`: if no broker provides the cluster's metadata, list the broker
   *   groups that were found instead of failing. Default: false.
   * @throws MqError `PRECONDITION_FAILED` if no broker is registered at the NameServer
   */
  list(options: { readonly bestEffort?: boolean } = {}): Promise<readonly BrokerGroupInfo[]> {
    return this.#calls.brokerGroups(options);
  }

  /**
   * Transfers the leadership of a broker group to another replica.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown
   */
  async transferLeadership(name: string, options: TransferLeadershipOptions = {}): Promise<void> {
    await this.#calls.call(name, 'TransferLeadership', { target: options.to ?? -1 });
  }

  /** Returns the membership state of a broker group, as the first running broker group sees it. */
  async getState(name: string): Promise<BrokerGroupState> {
    const first = await this.#firstRunning();
    const response = await this.#calls.call(first, 'PrepareMove', { brokerGroup: name });
    return response.brokerGroupState as BrokerGroupState;
  }

  /**
   * Advances the joining of a broker group by one step. Repeat the call until the state is
   * `active`, `topicsMoving` is 0 and `awaited` is empty.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown, `HA_NOT_AVAILABLE` while any
   * broker group is down, or `PRECONDITION_FAILED` while a replica runs an older version
   */
  join(name: string): Promise<MoveProgress> {
    return this.#step(name, (group) => this.#calls.call(group, 'JoinCluster', {}));
  }

  /**
   * Advances the decommissioning of a broker group by one step. Repeat the call until the state is
   * `left`, `topicsMoving` is 0 and `awaited` is empty.
   * @throws MqError as `join`, and `PRECONDITION_FAILED` for the last broker group
   */
  decommission(name: string, { abandon, dryRun }: DecommissionOptions = {}): Promise<MoveProgress> {
    return this.#step(name, (group, readers) =>
      this.#calls.call(group, 'DecommissionBrokerGroup', { readers, abandon, dryRun }),
    );
  }

  /**
   * Takes the writable queues of a broker group out of the routes until {@link resume}, so that
   * producers use the other broker groups after their next route refresh. Consumers continue.
   * @param options `dryRun`: returns the result without changing anything. Default: false.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown, or `HA_NOT_AVAILABLE` if it is down
   */
  async drain(name: string, options: { readonly dryRun?: boolean } = {}): Promise<DrainResult> {
    const request = { drained: true, dryRun: options.dryRun };
    const { orderedTopics, unwritableTopics } = await this.#calls.call(
      name,
      'DrainBrokerGroup',
      request,
    );
    return { orderedTopics, unwritableTopics };
  }

  /**
   * Ends a drain.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown, or `HA_NOT_AVAILABLE` if it is down
   */
  async resume(name: string): Promise<void> {
    await this.#calls.call(name, 'DrainBrokerGroup', { drained: false });
  }

  /**
   * Makes the store times of every broker group follow its leader's clock, after that was corrected.
   * Delays, leases and retention keep their length. Store times in the future permanently become the present.
   * @param options with `dryRun`, nothing is changed; default false
   * @returns by how many milliseconds the times of each broker group have moved; 0 if they were right
   * @throws MqError `PRECONDITION_FAILED` if a leader's clock is more than a minute from this machine's;
   * `HA_NOT_AVAILABLE` if a broker group is down
   */
  async correctClocks(
    options: { readonly dryRun?: boolean } = {},
  ): Promise<{ name: string; stepMs: number }[]> {
    const steps = [];
    for (const group of await this.#calls.brokerGroups()) {
      const { stepMs } = await this.#calls.call(group, 'CorrectClock', {
        nowMs: Date.now(),
        dryRun: options.dryRun ?? false,
      });
      steps.push({ name: group.name, stepMs });
    }
    return steps;
  }

  /**
   * Removes a permanently lost broker group from the cluster's metadata.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown
   */
  async forget(name: string): Promise<void> {
    const first = await this.#firstRunning();
    await this.#calls.call(first, 'ForgetBrokerGroup', { name });
  }

  /** Checks that every broker group can take part, and then calls `advance` on the named one. */
  async #step(
    name: string,
    advance: (
      group: BrokerGroupInfo,
      readers: readonly adminProto.TopicReader[],
    ) => Promise<adminProto.MoveProgress>,
  ): Promise<MoveProgress> {
    const known = await this.#calls.brokerGroups();
    const own =
      known.find((group) => group.name === name) ??
      this.#lastSeen.get(name) ??
      (await this.#calls.brokerGroup(name));
    this.#lastSeen.set(name, own);
    const others = known.filter((group) => group.name !== name);
    const [, ...prepared] = await this.#calls.broadcast(
      'PrepareMove',
      { brokerGroup: name },
      { groups: [own, ...others], timeoutMs: CHANGE_TIMEOUT_MS },
    );
    const { brokerGroupState, topicsMoving, awaited, remains } = await advance(
      own,
      prepared.flatMap(({ response }) => response.readers),
    );
    const outdated = others.flatMap((group, i) =>
      prepared[i]!.response.brokerGroupState === brokerGroupState ? [] : group.name,
    );
    return {
      brokerGroupState: brokerGroupState as BrokerGroupState,
      topicsMoving,
      awaited: [...new Set([...awaited, ...outdated])],
      remains: remains.map((one) => ({ ...one, kind: one.kind as RemainderKind })),
    };
  }

  async #firstRunning(): Promise<BrokerGroupInfo> {
    return (await this.#calls.brokerGroups()).find(({ isDown }) => !isDown)!;
  }
}
