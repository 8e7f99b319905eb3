/* Checks what a leader does in time: it writes the commits that it has accepted, and wakes its pulls. */
import { type MessagingService } from '@raftmq/broker/internal';
import { type MessageFilter, requestCode, responseCode } from '@raftmq/protocol';
import { type RaftDriver } from '@raftmq/raft';
import { frameFlag, type Frame, type FrameContent } from '@raftmq/rpc';
import { type World } from '../world.js';
import { type RemotingParts } from './broker-application.js';

type Poll = Parameters<MessagingService['polls']['park']>[0];
type Delivery = NonNullable<ReturnType<RemotingParts['tables']['delivery']>>;

/** G11 promises a second, of which replication needs a part. */
const PROPOSED_MS = 600;
const AUDIT_INTERVAL_MS = 50;

interface Accepted {
  readonly offset: number;
  /** A reset replaces it. */
  readonly state: Delivery['state'];
  readonly term: number;
  readonly failures: number;
  audits: number;
}

export class LeaderAudit {
  readonly #world: World;
  readonly #parts: RemotingParts;
  readonly #driver: () => RaftDriver;
  /** The oldest accepted commit of each queue that the log may lack. */
  readonly #accepted = new Map<Delivery, Accepted>();
  /** The waiting pulls, and for how many audits their queue has had a message for them. */
  readonly #pulls = new Map<Poll, number>();
  #isScheduled = false;

  constructor(world: World, parts: RemotingParts, driver: () => RaftDriver) {
    this.#world = world;
    this.#parts = parts;
    this.#driver = driver;
    const { polls, groupOffsets } = parts.messaging;
    const park = polls.park.bind(polls);
    polls.park = (poll, ...rest) => {
      park(poll, ...rest);
      if ('nextOffset' in poll) this.#pulls.set(poll, 0);
      this.#schedule();
    };
    const add = groupOffsets.deferred.add.bind(groupOffsets.deferred);
    groupOffsets.deferred.add = (row, command) => {
      const { role, probe } = parts.messaging;
      if (driver().isTransferring) this.#report(row, 'a commit is deferred during a transfer');
      const accepted = { offset: command.offset, state: row.state, term: role.term, audits: 0 };
      if (!this.#accepted.has(row))
        this.#accepted.set(row, { ...accepted, failures: probe.offsetUpdatesFailed });
      add(row, command);
      this.#schedule();
    };
  }

  /** @returns checks the response: the log has a commit that this replica confirms as the leader */
  requested({ code, flag, fields }: Frame): (response: FrameContent) => void {
    if (code !== requestCode.UPDATE_CONSUMER_OFFSET || (flag & frameFlag.ONE_WAY) !== 0)
      return () => undefined;
    const { tables, messaging } = this.#parts;
    const rowNow = (): Delivery | undefined =>
      tables.delivery(fields['consumerGroup']!, fields['topic']!, Number(fields['queueId']));
    const state = rowNow()?.state;
    const role = messaging.role;
    return (response) => {
      const isSame = role.writable && role === messaging.role && state === rowNow()?.state;
      if (!isSame || state === undefined || response.code !== responseCode.SUCCESS) return;
      if (state.committedOffset < Number(fields['commitOffset']))
        this.#report(rowNow()!, `the confirmed commit ${fields['commitOffset']} is not in the log`);
    };
  }

  #schedule(): void {
    if (this.#isScheduled || this.#accepted.size + this.#pulls.size === 0) return;
    this.#isScheduled = true;
    this.#parts.context.clock.setTimer(AUDIT_INTERVAL_MS, () => {
      this.#isScheduled = false;
      this.#auditCommits();
      this.#auditPulls();
      this.#schedule();
    });
  }

  #auditCommits(): void {
    const { messaging, tables } = this.#parts;
    const driver = this.#driver();
    for (const [row, accepted] of this.#accepted) {
      const { offset, state, term, failures } = accepted;
      const isOpen =
        messaging.role.writable &&
        messaging.role.term === term &&
        messaging.probe.offsetUpdatesFailed === failures &&
        tables.delivery(row.group, row.topic, row.queueId)?.state === state &&
        state.committedOffset < offset;
      if (!isOpen) this.#accepted.delete(row);
      else if (driver.isTransferring && !driver.hasProposals)
        this.#report(row, `the commit ${offset} was not proposed before a leadership transfer`);
      else if (++accepted.audits * AUDIT_INTERVAL_MS > PROPOSED_MS && !driver.hasProposals)
        this.#report(row, `the commit ${offset} was not proposed within ${PROPOSED_MS} ms`);
    }
  }

  #auditPulls(): void {
    const { messaging, tables } = this.#parts;
    for (const [poll, audits] of this.#pulls) {
      const { topic, group, queueId, place } = poll;
      const { nextOffset, request } = poll as Poll & {
        nextOffset: number;
        request: { filter: MessageFilter };
      };
      const { tagHashes } = request.filter;
      const endOffset = place === null ? 0 : messaging.queues.maxOffset(topic, queueId!);
      // Pulls with the same offset and tags share one scan, so only the first passes other tags.
      const hasMessage = (): boolean =>
        nextOffset < endOffset &&
        messaging.queues.minOffset(topic, queueId!) < endOffset &&
        (tagHashes === null ||
          messaging.queues.countTags(topic, queueId!, nextOffset, endOffset, tagHashes) > 0);
      if (place === null) this.#pulls.delete(poll);
      else if (
        place.waitQueue.heapIndex >= 0 ||
        tables.groups.get(group)?.config.consumeEnabled === false ||
        !hasMessage()
      )
        this.#pulls.set(poll, 0);
      else if (audits < 2) this.#pulls.set(poll, audits + 1);
      else
        this.#world.report(
          'pull-woken',
          `a pull of ${group}/${topic}/${queueId} waits, although there is a message at ${nextOffset}`,
        );
    }
  }

  #report({ group, topic, queueId }: Delivery, problem: string): void {
    this.#world.report('durable-progress', `${group}/${topic}/${queueId}: ${problem}`);
  }
}
