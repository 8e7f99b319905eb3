/* Reads the evidence for `steps/drain.ts`: what a broker holds, and whether it is still written to. */
import pMap from 'p-map';
import { formatDuration } from '@raftmq/base';
import { groupOfGroupTopic, isGroupTopic } from '@raftmq/protocol';
import { readCatalog } from '../catalog.js';
import { unfinishedAt, unreadableAt } from '../unfinished.js';
import { AT_ONCE, requireAvailable, type Survey, union } from './clusters.js';
import { Consumers, type Side } from './consumers.js';
import { type Run } from './operator.js';
import { Producers } from './producers.js';
import { type Holdings, type Quiet, quietAfter, verdictOf, watchMsLeft } from './steps/drain.js';
import { staleRouteMs } from './steps/timing.js';
import { countOf } from './steps/topic.js';

const POLL_MS = 1_000;

export interface DrainOptions {
  /** The `UNREADABLE_STORES` that the operator has declared empty. */
  readonly drainedStores: readonly string[];
  readonly routeIntervalMs: number;
  /** For how long a broker must not have been written to. */
  readonly quietMs: number;
}

/**
 * Accounts for every queue of the running brokers of one side.
 * @returns by broker group
 */
export async function holdingsOf(
  { clusters }: Run,
  survey: Survey,
  side: Side,
  drainedStores: readonly string[],
): Promise<ReadonlyMap<string, Holdings>> {
  const { isWanted } = survey;
  const brokers =
    side === 'old'
      ? survey.old
      : await pMap(survey.fresh, async ({ broker }) => ({
          broker,
          catalog: await readCatalog(broker),
        }));
  const found = new Map(
    brokers.map(({ broker }) => [
      broker.name,
      { obstacles: [] as string[], leftovers: [] as string[] },
    ]),
  );
  const consumers = new Consumers(clusters, survey);
  const account = async (topic: string): Promise<void> => {
    const add = (brokerGroup: string, isAwaited: boolean, text: string): void =>
      void found
        .get(brokerGroup)!
        [isAwaited ? 'obstacles' : 'leftovers'].push(`topic ${topic}: ${text}`);
    const queues = await consumers.allQueues(side, topic);
    const groups = await consumers.groupsOf(topic);
    for (const group of groups)
      for (const backlog of await consumers.backlogs(group, topic, queues)) {
        const isAwaited = isWanted(topic, 'topic') && isWanted(group, 'group');
        const left = `${backlog.count ?? 'some'} messages for ${group} at ${backlog.brokerGroup}`;
        add(backlog.brokerGroup, isAwaited, isAwaited ? await consumers.describe(backlog) : left);
      }
    if (groups.length > 0) return;
    for (const { broker, catalog } of brokers) {
      const own = queues.filter(({ brokerGroup }) => brokerGroup === broker.name);
      const count = own.reduce(
        (total, { minOffset, maxOffset }) => total + maxOffset - minOffset,
        0,
      );
      // Dead letters and traces have no consumers.
      const isAwaited =
        isWanted(topic, 'topic') && catalog.topics.has(topic) && !isGroupTopic(topic);
      const text = isAwaited
        ? `no known consumer group has read its messages at ${broker.name}; consume them, or add --except topic:${topic}`
        : `${count} messages at ${broker.name}`;
      if (count > 0) add(broker.name, isAwaited, text);
    }
  };
  await pMap(topicsAt(survey, side), account, AT_ONCE);
  for (const { broker, catalog } of brokers) {
    const { pending } = await unfinishedAt(broker, catalog, isWanted, clusters.admin);
    found
      .get(broker.name)!
      .obstacles.push(...pending, ...(await unreadableAt(broker, drainedStores)));
  }
  for (const lists of found.values()) for (const list of Object.values(lists)) list.sort();
  return found;
}

/**
 * Watches some brokers for the quiet time, and then accounts for their queues.
 * @returns by broker group; a drained one has no obstacles
 * @throws MqError HA_NOT_AVAILABLE unless all servers keep responding
 */
export async function proveDrained(
  run: Run,
  side: Side,
  names: readonly string[],
  { drainedStores, routeIntervalMs, quietMs }: DrainOptions,
): Promise<ReadonlyMap<string, Holdings>> {
  const { clusters } = run;
  const { clock } = clusters;
  const read = async (): Promise<Survey> => {
    const survey = await clusters.survey();
    requireAvailable(survey);
    return survey;
  };
  const first = await read();
  const quiets = new Map<string, Quiet>();
  const times = { startMs: clock.monotonicMs(), staleMs: staleRouteMs(routeIntervalMs), quietMs };
  for (;;) {
    const ends = await logEndsOf(side === 'old' ? first : await read(), side);
    const nowMs = clock.monotonicMs();
    if (quiets.size === 0) times.startMs = nowMs;
    for (const name of names)
      quiets.set(name, quietAfter(quiets.get(name), ends.get(name) ?? null, nowMs));
    const leftMs = Math.max(
      0,
      ...[...quiets.values()].map((one) => watchMsLeft(one, { ...times, nowMs })),
    );
    if (leftMs === 0) break;
    const left = formatDuration(Math.ceil(leftMs / 1_000) * 1_000);
    run.show([`checking that nothing is written to ${names.join(', ')} (${left} left)`]);
    await clusters.sleep(Math.min(POLL_MS, leftMs));
  }
  const searchedAtMs = clock.monotonicMs();
  const survey = await read();
  const holdings = await holdingsOf(run, survey, side, drainedStores);
  const ends = await logEndsOf(await read(), side);
  const results = new Map<string, Holdings>();
  for (const name of names) {
    const found = holdings.get(name) ?? {
      obstacles: [`${name} has stopped responding`],
      leftovers: [],
    };
    const verdict = verdictOf(quiets.get(name)!, found, ends.get(name) ?? null, {
      searchedAtMs,
      quietMs,
    });
    const reasons: string[] = {
      drained: [],
      holding: [],
      unknown: [
        `${name} does not report the end of its log, so it is unknown whether it is written to`,
      ],
      written: [`${name} has stored a message in the last ${formatDuration(quietMs)}`],
    }[verdict];
    if (verdict === 'written' && side === 'old')
      reasons.push(...(await sendersSince(run, survey, name, clock.monotonicMs() - times.startMs)));
    results.set(name, { ...found, obstacles: [...reasons, ...found.obstacles] });
  }
  return results;
}

/** Names the clients that have sent the newest messages of an old broker, within about this time. */
async function sendersSince(
  { clusters }: Run,
  survey: Survey,
  name: string,
  ageMs: number,
): Promise<string[]> {
  const consumers = new Consumers(clusters, survey);
  const producers = new Producers(clusters, survey);
  const sinceMs = clusters.clock.wallMs() - ageMs;
  const ofTopic = async (topic: string): Promise<string[]> => {
    const newest = await consumers.newestSince(topic, sinceMs);
    const senders = await producers.senders(
      topic,
      newest.filter((one) => one.brokerGroup === name),
    );
    return senders.map(({ text }) => `topic ${topic}: ${text}`);
  };
  return (await pMap(topicsAt(survey, 'old'), ofTopic, AT_ONCE)).flat();
}

/** RaftMQ's log also has the lease and the offsets, so its queues stand for it. */
async function logEndsOf(survey: Survey, side: Side): Promise<ReadonlyMap<string, number>> {
  const ends = new Map<string, number>();
  for (const { broker, topics } of side === 'new' ? survey.fresh : []) {
    const queues = topicsAt(survey, side).flatMap((topic) => topics.get(topic)?.queues ?? []);
    ends.set(broker.name, countOf(queues));
  }
  for (const { broker } of side === 'old' ? survey.old : []) {
    const { commitLogMaxOffset = '' } = (await broker.query('GET_BROKER_RUNTIME_INFO')).table;
    if (/^-?\d+$/.test(commitLogMaxOffset)) ends.set(broker.name, Number(commitLogMaxOffset));
  }
  return ends;
}

/** The topics of a side that clients of the old cluster may read. `unfinishedAt` accounts for the rest. */
function topicsAt({ old, fresh, topics }: Survey, side: Side): string[] {
  const isOldGroup = (topic: string): boolean =>
    old.some(({ catalog }) => catalog.groups.has(groupOfGroupTopic(topic) ?? ''));
  return side === 'old'
    ? union(...old.map(({ catalog }) => [...catalog.topics.keys(), ...catalog.otherTopics.keys()]))
    : union([...topics.keys()], ...fresh.map((one) => [...one.topics.keys()].filter(isOldGroup)));
}
