/* What a destructive command would destroy, as lines for `confirm`. */
import { isMqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { amount, counted } from './output.js';

const GROUPS_SHOWN = 20;
/** Pending messages are counted by listing them, so the count stops here. */
const PENDING_COUNTED_MAX = 1_000;

/** A user may be allowed to delete what they may not read, so a refusal only becomes a line. */
export async function ifReadable(what: string, count: () => Promise<string[]>): Promise<string[]> {
  try {
    return await count();
  } catch (error) {
    if (!isMqError(error) || error.code !== 'UNAUTHORIZED') throw error;
    return [`${what}, which you are not allowed to count`];
  }
}

/**
 * The consumer groups that have not consumed the messages of a topic.
 * @param topic undefined = all topics
 * @param deletedMax the most messages that the action deletes, if it may keep some
 */
export function unconsumedIn(
  admin: AdminClient,
  topic: string | undefined,
  deletedMax?: number,
): Promise<string[]> {
  return ifReadable('unconsumed messages', async () => {
    const { items, missing } = await admin.consumerGroups.summarize({ topic, sort: 'lag' });
    const behind = items.filter(({ lag }) => lag > 0);
    const lines = behind.slice(0, GROUPS_SHOWN).map(({ name, lag, lagEstimated }) => {
      const count =
        deletedMax === undefined ? amount(lag, lagEstimated) : `up to ${Math.min(lag, deletedMax)}`;
      return `${count} that consumer group ${name} has not consumed`;
    });
    if (behind.length > GROUPS_SHOWN)
      lines.push(`the backlog of ${counted(behind.length - GROUPS_SHOWN, 'more consumer group')}`);
    if (items.length === 0 && topic !== undefined)
      lines.push('all of them unconsumed: no consumer group that you may list has read the topic');
    for (const { brokerGroup } of missing)
      lines.push(`an unknown number on ${brokerGroup}, which did not respond`);
    return lines;
  });
}

/** What the deletion of a topic destroys. */
export async function topicContents(admin: AdminClient, name: string): Promise<string[]> {
  const stored = await ifReadable('its messages', async () => {
    const { messages } = (await admin.topics.inspect(name)).summary;
    return [
      `its ${counted(messages, 'message')}`,
      ...(messages > 0 ? await unconsumedIn(admin, name) : []),
    ];
  });
  return [
    ...stored,
    // The type of the topic does not tell: it may have had another one.
    ...(await ifReadable('its delayed messages', () => delayedIn(admin, name))),
    ...(await ifReadable('its open transactions', () => transactionsIn(admin, name))),
    'its settings, and the offsets of its consumer groups',
  ];
}

async function delayedIn(admin: AdminClient, topic: string): Promise<string[]> {
  let count = 0;
  let cursor: string | undefined;
  do {
    const page = await admin.delayedMessages.list({ topic, cursor });
    count += page.messages.length;
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined && count < PENDING_COUNTED_MAX);
  return pendingLines(count, 'delayed message', cursor !== undefined);
}

async function transactionsIn(admin: AdminClient, topic: string): Promise<string[]> {
  const { transactions, more } = await admin.transactions.list({
    topic,
    limit: PENDING_COUNTED_MAX,
  });
  return pendingLines(transactions.length, 'open transaction', more);
}

function pendingLines(count: number, noun: string, hasMore: boolean): string[] {
  return count === 0 ? [] : [`${hasMore ? 'at least ' : ''}${counted(count, noun)}`];
}

/** What the deletion of a consumer group destroys. */
export function groupContents(admin: AdminClient, name: string): Promise<string[]> {
  return ifReadable('its backlog, retries and dead letters', async () => {
    const { summary } = await admin.consumerGroups.inspect(name, { limit: 0 });
    const { topics, lag, lagEstimated, retrying, deadLetters } = summary;
    return [
      `its settings, and its offsets in ${topics.length === 0 ? 'no topic' : topics.join(', ')}`,
      `unconsumed messages: ${amount(lag, lagEstimated)}`,
      `pending retries: ${retrying}`,
      `dead letters: ${deadLetters}`,
    ];
  });
}
