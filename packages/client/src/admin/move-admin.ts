import { MqError } from '@raftmq/base';
import {
  type MoveProgress,
  type RemainderKind,
  type BrokerGroupState,
  type TopicReader,
} from '@raftmq/protocol';
import { type AdminCalls, CHANGE_TIMEOUT_MS, checkResult } from './admin-calls.js';
import { type GroupInfo } from './model.js';
import { leaderFirst } from './replica-view.js';
import { type WireAdminResult } from './wire.js';

interface Prepared {
  readonly readers: readonly TopicReader[];
  readonly brokerGroupState: BrokerGroupState;
}

/**
 * A broker group joins its cluster, or retires. Each call does what can be done now, and is repeated until the standing is the
 * one that is wanted, no topic moves, and nobody is awaited. Calls throw an MqError: BAD_REQUEST for an unknown broker group,
 * HA_NOT_AVAILABLE while any is down, PRECONDITION_FAILED for the last one, or while a replica has an older version.
 */
export class GroupMove {
  readonly #calls: AdminCalls;
  readonly #name: string;
  /** As it was seen last: once it has left, the others do not name it any more. */
  #own: GroupInfo | undefined;

  constructor(calls: AdminCalls, name: string) {
    this.#calls = calls;
    this.#name = name;
  }

  /** As some broker group that is up knows it. */
  async brokerGroupState(): Promise<BrokerGroupState> {
    const [first] = await this.#calls.groups();
    return (await this.#ask<Prepared>(first!, 'PrepareMove', { brokerGroup: this.#name }))
      .brokerGroupState;
  }

  /** Towards the standing `active`. */
  join(): Promise<MoveProgress> {
    return this.#step('JoinCluster', () => ({}));
  }

  /** Towards the standing `left`. @param abandon what it does not wait for */
  decommission(abandon: readonly RemainderKind[] = []): Promise<MoveProgress> {
    return this.#step('RetireFromCluster', (readers) => ({ readers, abandon }));
  }

  async #step(
    method: string,
    request: (readers: readonly TopicReader[]) => object,
  ): Promise<MoveProgress> {
    const brokerGroup = this.#name;
    const known = await this.#calls.knownGroups();
    const own = (this.#own =
      known.find(({ group }) => group === brokerGroup) ??
      this.#own ??
      (await this.#calls.selected(brokerGroup))[0]!);
    const others = known.filter(({ group }) => group !== brokerGroup);
    const [, ...prepared] = await Promise.all(
      [own, ...others].map((group) => this.#ask<Prepared>(group, 'PrepareMove', { brokerGroup })),
    );
    const { brokerGroupState, topicsMoving, awaited, remains } = await this.#ask<MoveProgress>(
      own,
      method,
      request(prepared.flatMap(({ readers }) => readers)),
    );
    const unaware = others.flatMap(({ group }, i) =>
      prepared[i]!.brokerGroupState === brokerGroupState ? [] : group,
    );
    return {
      brokerGroupState,
      topicsMoving,
      awaited: [...new Set([...awaited, ...unaware])],
      remains,
    };
  }

  async #ask<T>(group: GroupInfo, method: string, request: object): Promise<T> {
    if (group.isDown === true) {
      throw new MqError(
        'HA_NOT_AVAILABLE',
        `broker group ${group.group} is down; start it, or say "raftmq cluster forget ${group.group}" if it is gone for good`,
      );
    }
    const response = await this.#calls.unary<T & { result: WireAdminResult | null }>(
      leaderFirst(group),
      method,
      request,
      CHANGE_TIMEOUT_MS,
    );
    checkResult(response.result);
    return response;
  }
}
