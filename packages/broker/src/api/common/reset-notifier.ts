import { sleep, type CancelTimer, type Clock } from '@raftmq/base';
import { offsetTableBody, remotingSdk, requestCode } from '@raftmq/protocol';
import { encodeFrame, type FrameContent } from '@raftmq/rpc';
import { type ReachableClient, type RemotingFinder } from '../../cluster/peers/remoting-finder.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type ConsumerCalls } from '../../leader/receive/consumer-calls.js';
import { type GroupQueue, type ResetQueue } from '../../messaging.js';
import {
  REBALANCE_AFTER_MS,
  REQUEST_TIMEOUT_MS,
  SHORT_WAIT_MS,
  STUCK_MS,
} from '../../leader/consumers/timings.js';

export interface ResetNotifierOptions {
  readonly ownGroup: string;
  readonly messaging: Pick<MessagingService, 'consumers' | 'clientManagedOffsets'>;
  readonly remoting: Pick<RemotingFinder, 'members' | 'invoke'>;
  readonly clock: Clock;
}

/** The result of an offset reset. */
export interface ResetOutcome {
  readonly queues: readonly ResetQueue[];
  /** The connected members that do not have their new position yet. */
  readonly unreachedClients: readonly string[];
}

/** The command that sets an offset whose commit was refused. */
export function resetCommand(
  brokerGroup: string,
  { group, topic, queueId }: GroupQueue,
  offset: number,
): string {
  return `raftmq consumer reset --group ${group} --topic ${topic} --broker-group ${brokerGroup} --queue ${queueId} --to ${offset}`;
}

const UNSENT = { idleMs: 0, isSent: false };

/**
 * Sends new positions to the remoting consumers that do not pull, such as a consumer whose cache is
 * full because its listener is stuck. Reaches the members at every replica. Runs on the leader.
 */
export class ResetNotifier {
  readonly #options: ResetNotifierOptions;
  readonly #rebalances = new Map<string, CancelTimer>();

  constructor(options: ResetNotifierOptions) {
    this.#options = options;
  }

  /** Like `ConsumerCalls.resetOffset`, and notifies the group's remoting members. */
  async reset(...request: Parameters<ConsumerCalls['resetOffset']>): Promise<ResetOutcome> {
    const [group, topic, , , dryRun] = request;
    const move = (): Promise<readonly ResetQueue[]> =>
      this.#options.messaging.consumers.resetOffset(...request);
    return dryRun
      ? { queues: await move(), unreachedClients: [] }
      : this.notifying(group, topic, move);
  }

  /** Runs `move`, which resets offsets, and then notifies the group's remoting members. */
  async notifying(
    group: string,
    topic: string,
    move: () => Promise<readonly ResetQueue[]>,
  ): Promise<ResetOutcome> {
    const { messaging, clock } = this.#options;
    const offsets = messaging.clientManagedOffsets;
    const members = await this.#members(group, topic);
    for (const { messageModel, clientId, connectionId } of members)
      if (messageModel === 'BROADCASTING')
        offsets.addBroadcasting(group, topic, clientId, connectionId);
    const queues = await move();
    const isWaiting = (member: ReachableClient): boolean =>
      offsets.unannounced({ group, topic }, member, UNSENT).length > 0;
    const unreached = await Promise.all(
      members.map(async (member) => {
        // The reset request is one-way. Any response to this one shows that the client is running.
        const probe = this.#invoke(member, REQUEST_TIMEOUT_MS, {
          code: requestCode.GET_CONSUMER_RUNNING_INFO,
          fields: { consumerGroup: '-', clientId: member.clientId },
        });
        // A client that may never respond shows with its pulls that it has moved.
        const mustRespond = remotingSdk.respondsToBroker(member);
        const hasMoved = (): boolean =>
          !mustRespond && !offsets.isOutdated({ group, topic }, member);
        // It is faster for a consumer to learn of the reset from a pull.
        if (mustRespond ? isWaiting(member) : !hasMoved()) await sleep(clock, SHORT_WAIT_MS);
        if (hasMoved()) return [];
        const isSent = await this.#send(member, topic, 0);
        const isTold = isSent && (await probe) && !isWaiting(member);
        return isTold || hasMoved() ? [] : [member.clientId];
      }),
    );
    return { queues, unreachedClients: unreached.flat().sort() };
  }

  /** Notifies a consumer that has just sent a request, if it does not pull its stale queues. */
  async remind(
    group: string,
    topic: string,
    client: Pick<ReachableClient, 'clientId' | 'connectionId'>,
  ): Promise<void> {
    const stuck = { idleMs: STUCK_MS, isSent: false };
    if (
      this.#options.messaging.clientManagedOffsets.unannounced({ group, topic }, client, stuck)
        .length === 0
    )
      return;
    for (const member of await this.#members(group, topic))
      if (member.clientId === client.clientId) await this.#send(member, topic, STUCK_MS);
  }

  /** Shortens the pause of a group whose members were just moved, from up to 30 s to 11 s. */
  rebalanceLater(group: string): void {
    const { clock, remoting } = this.#options;
    const request = {
      code: requestCode.NOTIFY_CONSUMER_IDS_CHANGED,
      fields: { consumerGroup: group },
    };
    const rebalance = async (): Promise<void> => {
      this.#rebalances.delete(group);
      for (const member of await remoting.members(group)) await this.#invoke(member, 0, request);
    };
    this.#rebalances.get(group)?.();
    this.#rebalances.set(
      group,
      clock.setTimer(REBALANCE_AFTER_MS, () => void rebalance()),
    );
  }

  stop(): void {
    for (const cancel of this.#rebalances.values()) cancel();
    this.#rebalances.clear();
  }

  async #members(group: string, topic: string): Promise<ReachableClient[]> {
    const members = await this.#options.remoting.members(group);
    return members.filter(({ subscriptions }) => subscriptions.some((one) => one.topic === topic));
  }

  /** @returns false if the request could not be written */
  async #send(member: ReachableClient, topic: string, idleMs: number): Promise<boolean> {
    const { messaging, ownGroup } = this.#options;
    const { group } = member;
    // Pull consumers ignore the request.
    if (member.consumeType === 'CONSUME_ACTIVELY') return true;
    const places = messaging.clientManagedOffsets.unannounced({ group, topic }, member, {
      idleMs,
      isSent: true,
    });
    if (places.length === 0) return true;
    this.rebalanceLater(group);
    const rows = places.map(({ queueId, offset }) => [topic, queueId, offset] as const);
    return this.#invoke(member, 0, {
      code: requestCode.RESET_CONSUMER_CLIENT_OFFSET,
      fields: { topic, group, timestamp: '-1', isForce: 'true' },
      body: offsetTableBody(ownGroup, rows),
    });
  }

  async #invoke(
    member: ReachableClient,
    timeoutMs: number,
    request: FrameContent,
  ): Promise<boolean> {
    return (await this.#options.remoting.invoke(member, encodeFrame(request), timeoutMs)) !== null;
  }
}
