import { formatDuration } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { type Lane } from './lane-model.js';

/** A message that was delivered and is not acknowledged. */
export interface OpenMessage {
  /** The broker group of its queue. */
  readonly brokerGroup: string;
  /** The topic. */
  readonly topic: string;
  /** The number of the queue. */
  readonly queueId: number;
  /** The offset in the queue. */
  readonly queueOffset: number;
  /** The ID of the message. Null in lists of consumer groups, which read no messages. */
  readonly messageId: string | null;
  /** The keys of the message; empty in lists of consumer groups. */
  readonly keys: readonly string[];
  /**
   * `retrying` if its invisible duration expired or was changed, which is how a consumer rejects a
   * message.
   */
  readonly state: 'in-flight' | 'retrying';
  /** The client that holds the message, or that last received it. */
  readonly clientId: string;
  /** The number of deliveries so far; null for a remoting pull consumer, which counts them itself. */
  readonly attempt: number | null;
  /** Milliseconds since the first delivery. */
  readonly openMs: number;
  /** Milliseconds since the last delivery. */
  readonly heldMs: number;
  /**
   * When it can be delivered again unless it is acknowledged or renewed, in Unix milliseconds; null
   * for a remoting pull consumer.
   */
  readonly nextDeliveryAtMs: number | null;
  /** The number of later messages in its queue. */
  readonly behind: number;
}

/**
 * The state of a consumer group. The first code that applies is reported, in this order:
 *
 * - `lane-waiting`: the group is a lane that cannot be opened or closed, or whose canary may not read a topic. Parameters: `group`,
 *   `problem`.
 * - `closed-lane`: the group is a lane that is closed or closing, so its members get nothing.
 *   Parameters: `group`, `members`.
 * - `lane-without-members`: the group is an open lane, and no consumer is connected. Parameters:
 *   `group`, `lag`.
 * - `ordered-lane`: members consume in order, although the group is or has a lane. Parameters:
 *   `lane`, `group`.
 * - `paused`: delivery is paused. Parameters: `lag`.
 * - `no-members`: no consumer is connected. Parameters: `lag`.
 * - `unreadable-topic`: the permission of a topic forbids reading. Parameters: `topic`.
 * - `invalid-filter`: the broker refuses the filter of a remoting member. Parameters: `topic`,
 *   `reason`.
 * - `shared-client-id`: several running remoting members use one client ID, so they read the same
 *   queues. Parameters: `clientId`.
 * - `inconsistent-subscriptions`: members use different topics or filters, or messages still wait
 *   for a member that did. Parameters: `topic`, `lag`.
 * - `blocked-queue`: a message blocks a FIFO queue. Parameters: `topic`, `queueId`, `message`,
 *   `clientId`, `openMs`, `behind`.
 * - `failing-consumer`: most deliveries fail. It replaces `inconsistent-subscriptions`.
 *   Parameters: `failed`, `total`, `minutes`, `retrying`.
 * - `stuck-consumer`: a client holds a message and does not acknowledge it. Parameters: `topic`,
 *   `message`, `clientId`, `heldMs`.
 * - `dead-lettering`: more than about 5% of the messages of the last 10 minutes became dead letters
 *   that still wait. It replaces `no-members` without lag, and yields to `idle-members`.
 *   Parameters: `count`, `minutes`.
 * - `mismatched-filter`: no recent message matches the filter. Parameters: `topic`, `filter`,
 *   `count`, `tags`.
 * - `reconnecting`: the leader has changed in the last 3 minutes, and the consumers have not
 *   continued yet. It replaces `no-members`, and any cause that began before the change.
 *   Parameters: `lag`, `sinceMs`.
 * - `held-back`: the brokers make the members wait in every queue of a topic that has lag.
 *   Parameters: `topic`, `reason` (such as `migration`, `fence`, `skip` or `lane-wait`), `lag`.
 * - `failing-messages`: the oldest message keeps failing. Parameters: `topic`, `message`,
 *   `clientId`, `attempt`, `maxAttempts`.
 * - `rate-limited`: the members are behind, because a quota limits their rate. Parameters: `lag`,
 *   `lagMs`, `inRate`, `outRate`.
 * - `idle-members`: members are connected, but request no messages. Parameters: `topic`, `lag`,
 *   `lagMs`.
 * - `slow-consumer`: members consume, but are behind. Parameters: `lag`, `lagMs`, `inRate`,
 *   `outRate`.
 * - `unknown`: a broker group did not respond. Parameters: `brokerGroups`.
 * - `retrying`: the consumers keep up, but messages that they sent back wait for a retry.
 *   Parameters: `count`.
 * - `unsubscribed-topic`: the group has offsets in a topic to which no member subscribes. That
 *   topic is not part of its lag. Parameters: `topic`, `lag`, `lagMs`.
 * - `no-offsets`: the members commit no offsets, as broadcasting consumers do, so their lag and
 *   failures are unknown.
 * - `healthy`: none of the above.
 */
export type GroupDiagnosisCode =
  | 'lane-waiting'
  | 'closed-lane'
  | 'lane-without-members'
  | 'ordered-lane'
  | 'paused'
  | 'no-members'
  | 'unreadable-topic'
  | 'invalid-filter'
  | 'shared-client-id'
  | 'inconsistent-subscriptions'
  | 'blocked-queue'
  | 'failing-consumer'
  | 'stuck-consumer'
  | 'dead-lettering'
  | 'mismatched-filter'
  | 'reconnecting'
  | 'held-back'
  | 'failing-messages'
  | 'rate-limited'
  | 'idle-members'
  | 'slow-consumer'
  | 'unknown'
  | 'retrying'
  | 'unsubscribed-topic'
  | 'no-offsets'
  | 'healthy';

/** Why a consumer group lags, or that it does not. */
export interface GroupDiagnosis {
  /** The cause. */
  readonly code: GroupDiagnosisCode;
  /** `error` if messages wait or are lost until you act; `ok` if no message waits for long. */
  readonly severity: 'ok' | 'warning' | 'error';
  /** The values in `message`, for translations. */
  readonly params: Readonly<Record<string, string | number>>;
  /** The cause as one English sentence. */
  readonly message: string;
  /** What to do, in English; empty if there is nothing to do. */
  readonly remedy: string;
  /** The message that blocks the group, with the client that holds it; null for other causes. */
  readonly blocker: OpenMessage | null;
}

/** How the deliveries to a consumer group ended, including retries. */
export interface DeliveryOutcomes {
  /** The number of deliveries. */
  readonly delivered: number;
  /** Those that were acknowledged, or committed and not sent back. */
  readonly succeeded: number;
  /** Those that were rejected, sent back, or not acknowledged in time. */
  readonly failed: number;
}

/** A consumer group in one topic, over all broker groups. */
export interface Subscription extends Omit<adminProto.SubscriptionSummary, 'blocker'> {
  readonly blocker: OpenMessage | null;
}

/** What a diagnosis is based on. */
export interface GroupFacts {
  readonly name: string;
  readonly lane: Lane | null;
  readonly orderly: boolean;
  /** See `GroupSummary.rate_limited`. */
  readonly rateLimited: boolean;
  readonly paused: boolean;
  readonly maxAttempts: number;
  readonly members: number;
  /** '' if the members agree. */
  readonly conflictTopic: string;
  /** '' if every member has its own client ID. */
  readonly sharedClientId: string;
  readonly refusedFilter: adminProto.RefusedFilter | null;
  readonly subscriptions: readonly Subscription[];
  /** The topics in which the group has offsets, and to which no member subscribes. */
  readonly unsubscribed: readonly Subscription[];
  /** See `GroupSummary.recent_dead_letters`. */
  readonly recentDeadLetters: number;
  readonly recentMessages: number;
  /** See `GroupSummary.delayed_retries`. */
  readonly delayedRetries: number;
  readonly lastMinute: DeliveryOutcomes;
  readonly lastHour: DeliveryOutcomes;
  /** Tags of the newest messages by topic, where they were read. */
  readonly tags: readonly adminProto.TopicTags[];
  /** The broker groups that did not respond. */
  readonly missing: readonly string[];
  /** No message is late before this age. `Subscription.lateAfterMs` may allow more. */
  readonly stalledAfterMs: number;
}

/** The default of `GroupFacts.stalledAfterMs`. */
export const STALLED_AFTER_MS = 15_000;
/** `raftmq.admin.v1.BlockerKind`. */
const FAILING = 1;
const HELD = 2;
const ORDERED = 3;
/** The window of `GroupSummary.recent_dead_letters`. */
const DEAD_LETTER_MINUTES = 10;
/** A group is reported from this many recent dead letters, plus this fraction of its messages. */
const DEAD_LETTERS_MIN = { count: 3, fraction: 0.05 };
/** Fewer failed deliveries say nothing about a group. `RaftmqConsumerFailing` has the same limit. */
const FAILURES_MIN = 5;
/** A remoting client may need several route refreshes of 30 s each if its NameServer is lost too. */
const RECONNECT_MS = 180_000;

type Cause = Omit<GroupDiagnosis, 'blocker'> & { readonly blocker?: OpenMessage };

/** Names the first cause that applies; see {@link GroupDiagnosisCode}. */
export function diagnoseGroup(facts: GroupFacts): GroupDiagnosis {
  const stop = ofLane(facts) ?? stopped(facts);
  const cause =
    stop ??
    blocked(facts) ??
    failing(facts) ??
    held(facts) ??
    mismatched(facts) ??
    reconnecting(facts) ??
    heldBack(facts) ??
    behind(facts) ??
    noCause(facts);
  const isHalted = cause.severity === 'error' || stop?.severity === 'warning';
  return { blocker: null, ...(isHalted ? cause : (deadLettering(facts) ?? cause)) };
}

function failing(facts: GroupFacts): Cause | undefined {
  const { name, lastMinute, lastHour } = facts;
  const retrying = retryingOf(facts);
  // With nothing left to retry, the dead letters say more.
  if (retrying === 0 && deadLettering(facts) !== undefined) return undefined;
  const mostlyFailed = ({ failed, succeeded }: DeliveryOutcomes): boolean =>
    failed >= FAILURES_MIN && failed > succeeded;
  // The waits between attempts grow to hours, so a group with few messages has quiet minutes.
  const isQuiet = !mostlyFailed(lastMinute) && lastMinute.succeeded === 0 && retrying > 0;
  const outcomes = isQuiet ? lastHour : lastMinute;
  if (!mostlyFailed(outcomes)) return undefined;
  const { failed } = outcomes;
  const total = failed + outcomes.succeeded;
  return {
    code: 'failing-consumer',
    severity: 'error',
    params: { failed, total, minutes: isQuiet ? 60 : 1, retrying },
    message: `${failed} of ${total} deliveries failed in the last ${isQuiet ? 'hour' : 'minute'}, and ${waitingText(retrying)} for a retry.`,
    remedy: `Look for the error in the log of the consumers: "raftmq client list --group ${name}" lists them. A message becomes a dead letter after its last attempt. After a fix, "raftmq consumer retry ${name}" ends the waits.`,
  };
}

/** The messages that wait for another delivery. */
export function retryingOf(facts: Pick<GroupFacts, 'subscriptions' | 'delayedRetries'>): number {
  return totalOf(facts.subscriptions, 'retrying') + facts.delayedRetries;
}

function waitingText(count: number): string {
  return `${count} ${count === 1 ? 'message is' : 'messages are'} waiting`;
}

/** Whether messages wait because the consumers have not found the new leader yet. */
function awaitsClients({ unservedMs, blockerKind, outRate }: Subscription): boolean {
  const awaitsRetry = blockerKind === FAILING && outRate > 0;
  return unservedMs >= 0 && unservedMs < RECONNECT_MS && !awaitsRetry;
}

function reconnecting({ subscriptions, members, stalledAfterMs }: GroupFacts): Cause | undefined {
  const one = subscriptions.find(
    (one) => awaitsClients(one) && (members === 0 || one.lagMs >= stalledAfterMs),
  );
  if (one === undefined) return undefined;
  const lag = totalOf(subscriptions, 'lag');
  return {
    code: 'reconnecting',
    severity: 'warning',
    params: { lag, sinceMs: one.unservedMs },
    message: `Waiting for the clients to find the new leader, which was elected ${formatDuration(one.unservedMs)} ago. The lag is ${lag}.`,
    remedy: 'Wait: the clients reconnect by themselves, and continue at their offsets.',
  };
}

/** The oldest blocker of a kind, unless its consumer may still be connected to the old leader. */
function blockerOf({ subscriptions }: GroupFacts, kind: number): OpenMessage | null | undefined {
  return subscriptions.find(
    (one) =>
      one.blockerKind === kind && !(awaitsClients(one) && one.blocker!.heldMs > one.unservedMs),
  )?.blocker;
}

function deadLettering(facts: GroupFacts): Cause | undefined {
  const { name, recentDeadLetters: count, recentMessages } = facts;
  if (count < DEAD_LETTERS_MIN.count + Math.floor(recentMessages * DEAD_LETTERS_MIN.fraction))
    return undefined;
  return {
    code: 'dead-lettering',
    severity: 'warning',
    params: { count, minutes: DEAD_LETTER_MINUTES },
    message: `${count} messages became dead letters in the last ${DEAD_LETTER_MINUTES} minutes.`,
    remedy: `See the reasons with "raftmq dlq list ${name}" and in the consumer's log. Fix the cause, then resend the messages.`,
  };
}

function ofLane(facts: GroupFacts): Cause | undefined {
  const { name, lane, members, orderly, missing } = facts;
  if (lane === null) return undefined;
  const { group, state, problem } = lane;
  const close = `"raftmq lane close ${lane.name}"`;
  if (lane.name === name && state === 'open' && lane.paused) return paused(facts, group);
  if (lane.name === name && problem !== null)
    return {
      code: 'lane-waiting',
      severity: 'error',
      params: { group, problem },
      message: `This lane of ${group} is ${state}, but cannot continue: ${problem}.`,
      remedy: 'Remove the cause. The brokers then continue by themselves.',
    };
  if (lane.name === name && state.startsWith('clos'))
    return {
      code: 'closed-lane',
      severity: members > 0 ? 'warning' : 'ok',
      params: { group, members },
      message: `This lane of ${group} is ${state}${members > 0 ? `, so its ${members === 1 ? 'member gets' : `${members} members get`} no messages` : ''}.`,
      remedy: members > 0 ? `Stop the canary, or change its group name to ${group}.` : '',
    };
  if (lane.name === name && members === 0 && missing.length === 0 && !reconnecting(facts)) {
    const lag = totalOf(facts.subscriptions, 'lag') + facts.delayedRetries;
    return {
      code: 'lane-without-members',
      severity: lag > 0 ? 'error' : 'warning',
      params: { group, lag },
      message: `No consumer is connected to this lane of ${group}, and ${waitingText(lag)}.`,
      remedy: `Start the canary, or give its messages to ${group} with ${close}.`,
    };
  }
  if (!orderly) return undefined;
  return {
    code: 'ordered-lane',
    severity: 'warning',
    params: { lane: lane.name, group },
    message: `Members consume in order, but ${group} and its lane ${lane.name} share the queues, so the order is not kept.`,
    remedy: `Run ${close}.`,
  };
}

/** @param group the one to resume */
function paused(facts: GroupFacts, group: string): Cause {
  const lag = totalOf(facts.subscriptions, 'lag') + facts.delayedRetries;
  return {
    code: 'paused',
    severity: 'warning',
    params: { lag },
    message: `Delivery to this group is paused, and ${waitingText(lag)}.`,
    remedy: `Resume it with "raftmq group update ${group} --consume-enable true".`,
  };
}

function stopped(facts: GroupFacts): Cause | undefined {
  const { name, subscriptions, conflictTopic, sharedClientId } = facts;
  const lag = totalOf(subscriptions, 'lag') + facts.delayedRetries;
  const waiting = waitingText(lag);
  if (facts.paused) return paused(facts, name);
  if (facts.members === 0) {
    // The members may be connected to a broker group that is missing, and its lag is unknown.
    if (lag === 0 && facts.missing.length > 0) return noCause(facts);
    return (
      reconnecting(facts) ?? {
        code: 'no-members',
        severity: lag > 0 ? 'error' : 'ok',
        params: { lag },
        message: `No consumer is connected, and ${waiting}.`,
        remedy:
          lag > 0
            ? 'Start the consumers, and check their group name, endpoints and credentials.'
            : '',
      }
    );
  }
  const { topic } = subscriptions.find((one) => one.unreadable && one.lag > 0) ?? {};
  if (topic !== undefined) {
    return {
      code: 'unreadable-topic',
      severity: 'error',
      params: { topic },
      message: `The permission of topic ${topic} does not allow reading.`,
      remedy: `Allow it with "raftmq topic create ${topic} --perm 6".`,
    };
  }
  if (facts.refusedFilter !== null) {
    const { topic, reason } = facts.refusedFilter;
    return {
      code: 'invalid-filter',
      severity: 'error',
      params: { topic, reason },
      message: `A member receives nothing from topic ${topic}, because its filter is invalid: ${reason}.`,
      remedy: 'Correct the filter of that consumer, and restart it.',
    };
  }
  if (sharedClientId !== '') {
    return {
      code: 'shared-client-id',
      severity: 'error',
      params: { clientId: sharedClientId },
      message: `Several running consumers use the client ID ${sharedClientId}, so they all consume the same messages, and not in order.`,
      remedy:
        'Give each process its own client ID: set a unique instanceName, or the Java system property rocketmq.client.name.',
    };
  }
  const isBroadcasting = hasNoOffsets(facts) && facts.lastHour.delivered > 0;
  if (conflictTopic === '' || isBroadcasting || failing(facts) !== undefined) return undefined;
  return {
    code: 'inconsistent-subscriptions',
    severity: 'warning',
    params: { topic: conflictTopic, lag },
    message: `The members subscribe differently to topic ${conflictTopic}, so messages wait for a member that selects them. The lag is ${lag}.`,
    remedy:
      'Finish the deployment, or move the members to separate groups. A message that waits for 30 minutes becomes a dead letter.',
  };
}

function stackCommand({ name }: GroupFacts): string {
  return `"raftmq consumer stack --group ${name}"`;
}

function blocked(facts: GroupFacts): Cause | undefined {
  const ordered = blockerOf(facts, ORDERED);
  if (!ordered) return undefined;
  const { topic, queueId, clientId, openMs, behind: count, attempt, state } = ordered;
  const message = nameOf(ordered);
  const isFailing = state === 'retrying' || (attempt ?? 1) > 1;
  const reason = isFailing ? `keeps failing on client ${clientId}` : `client ${clientId} holds`;
  const command = ['raftmq consumer skip', facts.name, ordered.messageId ?? []].flat().join(' ');
  const skip = ` If the message can never succeed, make it a dead letter with "${command}".`;
  return {
    code: 'blocked-queue',
    severity: 'error',
    params: { topic, queueId, message, clientId, openMs, behind: count },
    message: `FIFO queue ${queueId} of topic ${topic} has been blocked for ${formatDuration(openMs)} by message ${message}, which ${reason}, with ${count} more behind it.`,
    remedy: `Find out why the consumer does not finish this message: see its log, or ${stackCommand(facts)}.${skip}`,
    blocker: ordered,
  };
}

function held(facts: GroupFacts): Cause | undefined {
  const blocker = blockerOf(facts, HELD);
  if (!blocker) return undefined;
  const { topic, clientId, heldMs } = blocker;
  const message = nameOf(blocker);
  return {
    code: 'stuck-consumer',
    severity: 'error',
    params: { topic, message, clientId, heldMs },
    message: `Client ${clientId} has held message ${message} of topic ${topic} for ${formatDuration(heldMs)} without acknowledging it.`,
    remedy: `See where it is blocked with ${stackCommand(facts)}, or restart it. The message is then delivered again.`,
    blocker,
  };
}

function mismatched({ subscriptions, tags: found }: GroupFacts): Cause | undefined {
  const one = subscriptions.find(({ unmatched, lag }) => unmatched > 0 && lag === 0);
  if (one === undefined) return undefined;
  const { topic, filter, unmatched: count } = one;
  const names = found.filter((entry) => entry.topic === topic).flatMap((entry) => entry.tags);
  const tags = [...new Set(names)].join(', ');
  return {
    code: 'mismatched-filter',
    severity: 'warning',
    params: { topic, filter, count, tags },
    message: `None of the last ${count} messages in topic ${topic} matches the filter "${filter}"${tags === '' ? '' : ` (their tags include ${tags})`}.`,
    remedy:
      'Check the spelling and the case of the filter. Skipped messages count as consumed: after the fix, reset the offsets to receive them.',
  };
}

/** By `Subscription.waitReason`. A newer broker may give other reasons. */
const WAITS: Readonly<Record<string, { readonly until: string; readonly remedy: string }>> = {
  migration: {
    until: 'the group has drained the topic at the old brokers',
    remedy: 'Keep the consumers running, and finish the switch: see "raftmq migrate status".',
  },
  fence: {
    until: 'the group has consumed the earlier messages of the message groups that have moved',
    remedy: 'Check that every broker group is up, and that the consumers read all queues.',
  },
  skip: {
    until: 'the skip of a message is finished',
    remedy: 'Run "raftmq consumer skip" again, or wait for a minute.',
  },
  'lane-wait': {
    until: "the group's lane has divided the topic",
    remedy: 'See the problem of the lane with "raftmq lane list".',
  },
};

function heldBack({ subscriptions, stalledAfterMs }: GroupFacts): Cause | undefined {
  const one = subscriptions.find(
    ({ waitReason, lagMs, lateAfterMs }) =>
      waitReason !== '' && lagMs >= Math.max(stalledAfterMs, lateAfterMs),
  );
  if (one === undefined) return undefined;
  const { topic, waitReason: reason, lag } = one;
  const { until = `the rule "${reason}" ends`, remedy = '' } = WAITS[reason] ?? {};
  return {
    code: 'held-back',
    severity: 'error',
    params: { topic, reason, lag },
    message: `In topic ${topic}, ${waitingText(lag)} until ${until}.`,
    remedy,
  };
}

function behind({
  name,
  subscriptions,
  stalledAfterMs,
  maxAttempts,
  rateLimited,
  lane,
}: GroupFacts): Cause | undefined {
  const late = subscriptions
    .filter(
      ({ lagMs, lateAfterMs, blockerKind }) =>
        lagMs >= Math.max(stalledAfterMs, blockerKind === FAILING ? 0 : lateAfterMs),
    )
    .sort((a, b) => b.lagMs - a.lagMs);
  const oldest = late[0];
  if (oldest === undefined) return undefined;
  const { topic, lagMs, blocker, retrying } = oldest;
  // A message that waits for its retry is old, even if the consumers keep up with all the others.
  const keptUp = Math.max(retrying, (oldest.outRate * stalledAfterMs) / 1_000, 1);
  if (blocker !== null && oldest.blockerKind === FAILING && oldest.lag - retrying <= keptUp) {
    const { clientId } = blocker;
    const message = nameOf(blocker);
    const attempt = blocker.attempt ?? 1;
    return {
      code: 'failing-messages',
      severity: 'warning',
      params: { topic, message, clientId, attempt, maxAttempts },
      message: `Message ${message} of topic ${topic} is not acknowledged after attempt ${attempt} of ${maxAttempts}, last on client ${clientId}.`,
      remedy:
        'Look for the error in the log of that client. Other messages are still delivered, and this message becomes a dead letter after its last attempt.',
      blocker,
    };
  }
  const lag = totalOf(late, 'lag');
  const inRate = rounded(totalOf(late, 'inRate'));
  const outRate = rounded(totalOf(late, 'outRate'));
  if (rateLimited) {
    // A group that wants all that arrives, and receives less, never catches up.
    const isLosing =
      inRate > outRate && lane === null && late.every(({ filter }) => filter === '*');
    return {
      code: 'rate-limited',
      severity: isLosing ? 'warning' : 'ok',
      params: { lag, lagMs, inRate, outRate },
      message: `A quota limits the consumers, which are ${formatDuration(lagMs)} behind, with a lag of ${lag}: they receive ${outRate} messages per second, and ${inRate} arrive.`,
      remedy: isLosing ? 'If the lag keeps growing, raise the limit: see "raftmq quota list".' : '',
    };
  }
  if (oldest.outRate === 0 && oldest.inFlight === 0) {
    return {
      code: 'idle-members',
      severity: 'error',
      params: { topic, lag: oldest.lag, lagMs },
      message: `Members are connected, but none of them receives from topic ${topic}, whose oldest message has waited for ${formatDuration(lagMs)}.`,
      remedy: `Check that the consumers subscribe to this topic and are not blocked: "raftmq client list --group ${name}" shows their subscriptions.`,
    };
  }
  return {
    code: 'slow-consumer',
    severity: 'warning',
    params: { lag, lagMs, inRate, outRate },
    message: `The consumers are ${formatDuration(lagMs)} behind, with a lag of ${lag}: they receive ${outRate} messages per second, and ${inRate} arrive.`,
    remedy:
      'If the lag does not shrink, add consumers or threads, or make the listener faster. FIFO and remoting consumers also need enough queues.',
  };
}

/** Whether the broker knows nothing about the progress of the members. */
function hasNoOffsets({ subscriptions, lastHour }: GroupFacts): boolean {
  return subscriptions.length === 0 && lastHour.succeeded + lastHour.failed === 0;
}

function noProblem(facts: GroupFacts): Cause {
  const count = facts.delayedRetries;
  const ok = { severity: 'ok', params: {}, remedy: '' } as const;
  if (count > 0) {
    const message = `New messages are delivered, and ${waitingText(count)} for a retry.`;
    return { ...ok, code: 'retrying', params: { count }, message };
  }
  const [left] = [...facts.unsubscribed].sort((a, b) => b.lagMs - a.lagMs);
  if (left !== undefined) {
    const { topic, lag, lagMs } = left;
    return {
      code: 'unsubscribed-topic',
      severity: 'ok',
      params: { topic, lag, lagMs },
      message: `No member subscribes to topic ${topic} any more, where ${waitingText(lag)} for this group.`,
      remedy: `If the group has left the topic permanently, run "raftmq consumer delete-offsets --group ${facts.name} --topic ${topic}". Until then, a full disk keeps those messages.`,
    };
  }
  if (hasNoOffsets(facts)) {
    const message =
      'The members commit no offsets, as broadcasting consumers do. The broker cannot see their lag or their failures.';
    return { ...ok, code: 'no-offsets', message };
  }
  const message = 'The consumers are keeping up.';
  return { code: 'healthy', severity: 'ok', params: {}, message, remedy: '' };
}

function noCause(facts: GroupFacts): Cause {
  const { missing } = facts;
  if (missing.length === 0) return noProblem(facts);
  const brokerGroups = missing.join(', ');
  return {
    code: 'unknown',
    severity: 'warning',
    params: { brokerGroups },
    message: `The state of this group is unknown, because ${brokerGroups} did not respond.`,
    remedy: 'Run "raftmq doctor" to find out why.',
  };
}

/** The ID of a message, or else its place. */
function nameOf({ messageId, queueId, queueOffset }: OpenMessage): string {
  return messageId ?? `at offset ${queueOffset} of queue ${queueId}`;
}

function rounded(rate: number): number {
  return Number(rate.toFixed(rate < 10 ? 1 : 0));
}

/** Adds up one field. */
export function totalOf<K extends string>(
  rows: readonly Readonly<Record<K, number>>[],
  field: K,
): number {
  return rows.reduce((total, row) => total + row[field], 0);
}
