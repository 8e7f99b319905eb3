import { setTimeout as sleep } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import { encodeReason } from '@raftmq/protocol';
import {
  CHANGE_TIMEOUT_MS,
  ELECTION_WAIT_MS,
  requireComplete,
  type AdminCalls,
  type AdminRequest,
} from './admin-calls.js';
import { type ConsumerGroupsApi } from './consumer-groups-api.js';
import { mergeLane, type Lane } from './lane-model.js';
import { type BrokerGroupInfo, type MetadataChange, type MissingBrokerGroup } from './model.js';
import { type ConsumerGroupSummary } from './summary-model.js';

/** Options of {@link LanesApi.open}. Set either `where` or `percent`. */
export interface LaneOptions {
  /** The consumer group of the canary. It is created with the retry settings of `group`. */
  readonly name: string;
  /** The consumer group whose messages it shares. */
  readonly group: string;
  /** An SQL92 expression on the properties of a message, such as `env = 'canary'`. */
  readonly where?: string | null | undefined;
  /** 1 to 100. A hash of the first key of a message decides, or else a hash of its ID. */
  readonly percent?: number | null | undefined;
  /** Confirms that `group` does not consume in order, if no running member shows that. Default: false. */
  readonly unordered?: boolean | undefined;
  /** Only checks that the lane can be opened. Default: false. */
  readonly dryRun?: boolean | undefined;
}

/** Options of {@link LanesApi.close}. */
export interface CloseLaneOptions {
  /** Called several times per second until the lane is closed. */
  readonly onProgress?: ((lane: Lane) => void) | undefined;
  /** Ends the wait. The brokers continue to close the lane. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of {@link LanesApi.list}. */
export interface LaneList {
  /** Ordered by name. A closed lane is listed until its consumer group is deleted. */
  readonly lanes: readonly Lane[];
  /** The broker groups that did not respond. */
  readonly missing: readonly MissingBrokerGroup[];
}

/** A lane and its consumer group, side by side. */
export interface LaneComparison {
  /** The definition and the state of the lane. */
  readonly lane: Lane;
  /** The figures of the consumer group that has the lane. */
  readonly group: ConsumerGroupSummary;
  /** The figures of the lane. */
  readonly canary: ConsumerGroupSummary;
  /** The broker groups that did not respond, and whose part the figures lack. */
  readonly missing: readonly MissingBrokerGroup[];
}

const POLL_MS = 200;
const REFUSALS: readonly MqError['code'][] = ['PRECONDITION_FAILED', 'CONSUMER_GROUP_NOT_FOUND'];
/**
 * After a failover, a close waits for the filter of the group. A remoting member with default settings
 * may need 30 s to refresh its routes, and 30 s more until its next heartbeat.
 */
const CLOSE_WAIT_MS = 90_000;

/** Manages canary lanes. Available as `AdminClient.lanes`. */
export class LanesApi {
  readonly #calls: AdminCalls;
  readonly #groups: ConsumerGroupsApi;

  /** @internal */
  constructor(calls: AdminCalls, groups: ConsumerGroupsApi) {
    this.#calls = calls;
    this.#groups = groups;
  }

  /** Lists the lanes whose consumer groups the caller may get. */
  async list(): Promise<LaneList> {
    const { responses, missing } = await this.#calls.gather('ListLanes', {});
    const all = responses.flatMap(({ response }) => response.lanes);
    const names = [...new Set(all.map(({ name }) => name))].sort();
    return {
      lanes: names.map((name) => mergeLane(all.filter((one) => one.name === name))),
      missing,
    };
  }

  /**
   * Returns the rates, failures and lag of a lane and of its consumer group.
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND` if there is no such lane
   */
  async compare(name: string): Promise<LaneComparison> {
    const lane = named(await this.list(), name);
    const [group, canary] = await Promise.all([
      this.#groups.inspect(lane.group, { limit: 0 }),
      this.#groups.inspect(name, { limit: 0 }),
    ]);
    const missing = new Map(
      [...group.missing, ...canary.missing].map((one) => [one.brokerGroup, one]),
    );
    return { lane, group: group.summary, canary: canary.summary, missing: [...missing.values()] };
  }

  /**
   * Opens a lane, changes its rule, or undoes a close that has not ended. The rule applies to the
   * messages that enter their queues after this resolves.
   * @throws MqError `PRECONDITION_FAILED` for an ordered or broadcasting group, a group that has
   * another lane, a group whose order is unknown without `unordered`,
   * or a cluster whose upgrade is not finalized; `CONSUMER_GROUP_NOT_FOUND`;
   * `BAD_REQUEST` or `ILLEGAL_FILTER_EXPRESSION` for an invalid rule; `HA_NOT_AVAILABLE` if a broker group is down
   */
  async open(options: LaneOptions): Promise<MetadataChange> {
    const { name, group, dryRun = false } = options;
    const rule = { where: options.where ?? '', percent: options.percent ?? 0 };
    const request = { name, group, ...rule, unordered: true };
    const call = { notFound: 'CONSUMER_GROUP_NOT_FOUND', timeoutMs: CHANGE_TIMEOUT_MS } as const;
    // A broker group that does not know the lane would give the canary all of its messages. The dry
    // run keeps one broker group from opening what another one refuses to open.
    await this.#calls.broadcast('PutLane', { ...request, dryRun: true }, call);
    if (options.unordered !== true) {
      // One broker group that knows the order is enough: the others may have none of its topics.
      const asked = { ...request, dryRun: true, unordered: false };
      if (!(await this.#isAccepted(asked)))
        throw new MqError(
          'PRECONDITION_FAILED',
          encodeReason(
            'unknown-order',
            `no running member shows whether ${group} consumes in order, which a lane would break; start one, or confirm that the group is unordered (--unordered)`,
          ),
        );
    }
    if (!dryRun) {
      await this.#calls.broadcast('PutLane', request, call);
      await this.#until(name, 'open', {});
    }
    return { warnings: [] };
  }

  /**
   * Closes a lane, and waits until its group has all that the lane has not consumed. The brokers do
   * that by themselves, so a call can be interrupted and repeated.
   * @returns the lane, which is `closed` unless `signal` has ended the wait
   * @throws MqError `CONSUMER_GROUP_NOT_FOUND` if there is no such lane; `PRECONDITION_FAILED` or
   * `HA_NOT_AVAILABLE` if the close has not advanced for 90 seconds, with the reason
   */
  async close(name: string, options: CloseLaneOptions = {}): Promise<Lane> {
    await this.#calls.change('CloseLane', { name }, { notFound: 'CONSUMER_GROUP_NOT_FOUND' });
    return this.#until(name, 'closed', options);
  }

  /** Whether any broker group accepts a request that only checks. */
  async #isAccepted(request: AdminRequest<'PutLane'>): Promise<boolean> {
    const accepts = (to: BrokerGroupInfo): Promise<boolean> =>
      this.#calls.callAcrossElection(to, 'PutLane', request).then(
        () => true,
        (error: unknown) => {
          if (isMqError(error) && REFUSALS.includes(error.code)) return false;
          throw error;
        },
      );
    return (await Promise.all((await this.#calls.brokerGroups()).map(accepts))).includes(true);
  }

  async #until(
    name: string,
    state: Lane['state'],
    { onProgress, signal }: CloseLaneOptions,
  ): Promise<Lane> {
    const waitMs = state === 'closed' ? CLOSE_WAIT_MS : ELECTION_WAIT_MS;
    for (let advancedAtMs = performance.now(); ; await sleep(POLL_MS)) {
      let obstacle: MqError | null = null;
      try {
        const list = await this.list();
        const lane = named(list, name);
        const isComplete = list.missing.length === 0;
        if (lane.state === state && isComplete) return lane;
        if (signal?.aborted === true) return { ...lane, state: 'closing' };
        onProgress?.(lane);
        const waits = (code: MqError['code'], reason: string): MqError =>
          new MqError(
            code,
            `lane ${name} is not ${state} yet, and the brokers keep trying: ${reason}`,
          );
        if (!isComplete)
          obstacle = waits('HA_NOT_AVAILABLE', `${list.missing[0]!.brokerGroup} does not respond`);
        else if (lane.problem !== null) obstacle = waits('PRECONDITION_FAILED', lane.problem);
        else if (lane.state.startsWith('open') !== (state === 'open'))
          obstacle = waits('PRECONDITION_FAILED', `another request has made it ${lane.state}`);
      } catch (error) {
        if (!isMqError(error) || !['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'].includes(error.code))
          throw error;
        obstacle = error;
      }
      if (obstacle === null) advancedAtMs = performance.now();
      else if (performance.now() > advancedAtMs + waitMs) throw obstacle;
    }
  }
}

function named(list: LaneList, name: string): Lane {
  const lane = list.lanes.find((one) => one.name === name);
  if (lane !== undefined) return lane;
  // Only a missing broker group may know the lane.
  requireComplete(list);
  throw new MqError(
    'CONSUMER_GROUP_NOT_FOUND',
    `there is no lane ${name}; "raftmq lane list" shows all`,
  );
}
