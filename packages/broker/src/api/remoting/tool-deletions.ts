/*
 * Deletions by RocketMQ's tools. There, a request deletes at one broker, and a tool sends it to each
 * broker that it means. Here, a topic or a consumer group exists in the whole cluster or not at all.
 *
 * Invariant: a broker group loses messages or offsets only if it has received the request itself.
 * test/integration/admin/side-effects.test.ts checks this.
 */
import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { isNewer, METADATA, metadataEntry } from '@raftmq/broker-store/schema';
import { SUCCESS } from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { newRecord } from '../../state/tables/metadata-table.js';
import { requireNoMembers } from '../common/resource-checks.js';
import { changed, type Call, type RemotingServices } from './call.js';

/** Requests that are further apart do not belong to one deletion. */
const REQUEST_WINDOW_MS = 300_000;

interface Deletion {
  readonly kind: 'topic' | 'group';
  readonly name: string;
  /** The broker groups that have the topic or the group; null = all. */
  readonly brokerGroups: readonly string[] | null;
  /** Does as much as is possible without a loss at other broker groups. */
  readonly begin: () => Promise<unknown>;
  readonly finish: () => Promise<void>;
}

/** DELETE_TOPIC_IN_BROKER. */
export async function deleteTopic(
  services: RemotingServices,
  { fields }: Call,
): Promise<FrameContent> {
  const { metadata, retention } = services.messaging;
  const name = fields.topic();
  services.probe.traffic.keepTopics((topic) => topic !== name);
  if (metadata.topic(name) === null) return SUCCESS;
  return deleteOnceAllHaveAsked(services, {
    kind: 'topic',
    name,
    brokerGroups: metadata.clusterTopic(name)?.brokerGroups ?? null,
    begin: () => retention.purge(name, Infinity, false),
    finish: async () => {
      if (metadata.topic(name) !== null) await metadata.deleteTopic(name);
    },
  });
}

/** DELETE_SUBSCRIPTIONGROUP. */
export async function deleteGroup(
  services: RemotingServices,
  { fields, caller }: Call,
): Promise<FrameContent> {
  const { metadata } = services.messaging;
  const name = fields.group('groupName');
  requireNoMembers(name, await services.members.find(name));
  const exists = (): boolean => metadata.group(name) !== null || metadata.hasRetainedOffsets(name);
  const begin = async (): Promise<void> => {
    if (metadata.group(name) !== null) await metadata.deleteGroupConfig(name, shareUserOf(caller));
  };
  if (!fields.boolean('cleanOffset', false) || !exists()) return begin().then(() => SUCCESS);
  return deleteOnceAllHaveAsked(services, {
    kind: 'group',
    name,
    brokerGroups: null,
    begin,
    finish: async () => {
      if (exists()) await metadata.deleteGroup(name);
    },
  });
}

/**
 * The record `deleting/KIND/NAME/BROKER_GROUP` has the time at which a broker group got the request.
 * @throws MqError PRECONDITION_FAILED if a broker group does not respond
 */
async function deleteOnceAllHaveAsked(
  { messaging: { metadata, cluster }, users, clock }: RemotingServices,
  { kind, name, brokerGroups, begin, finish }: Deletion,
): Promise<FrameContent> {
  const { table } = cluster;
  const own = table.brokerGroup;
  const others = metadata
    .brokerGroups()
    .map((group) => group.name)
    .filter((one) => one !== own && metadata.brokerGroupState(one) !== 'left')
    .filter((one) => brokerGroups?.includes(one) !== false);
  if (others.length === 0) return finish().then(() => SUCCESS);
  const subject = METADATA.key(kind, name);
  const requests = `deleting/${kind}` as const;
  const keyOf = (brokerGroup: string): string => METADATA.key(requests, name, brokerGroup);
  const hasAsked = (brokerGroup: string): boolean => {
    const request = table.find(requests, name, brokerGroup);
    return (
      request !== undefined &&
      clock.wallMs() - request.value < REQUEST_WINDOW_MS &&
      // A request from before an earlier deletion meant the predecessor.
      isNewer(request.record.version, table.row(subject)?.record.deletion ?? null)
    );
  };
  const propagate = (keys: readonly string[]): Promise<readonly string[]> =>
    users.sync.propagate([subject, ...keys].flatMap((key) => table.row(key)?.record ?? []));
  if (!others.every(hasAsked)) {
    await begin();
    await cluster.put(...metadataEntry(requests, [name, own], Math.round(clock.wallMs())));
    const isIncomplete = (await propagate([keyOf(own)])).length > 0;
    // Of simultaneous requests, at least one sees all the others now.
    const rest = others.filter((one) => !hasAsked(one)).join(', ');
    const kept = `${kind} ${name} keeps its ${kind === 'topic' ? 'messages' : 'offsets'} at ${rest}`;
    const remedy = `run "raftmq ${kind} delete ${name}"`;
    if (rest !== '' && isIncomplete)
      throw new MqError(
        'PRECONDITION_FAILED',
        `a broker group is down, so ${kept}; ${remedy} when it is back`,
      );
    if (rest !== '') return changed([`${kept}; send the request there too, or ${remedy}`]);
  }
  await finish();
  const keys = [own, ...others].map(keyOf);
  const left = keys.filter((key) => table.value(key) !== null);
  await cluster.publish(left.map((key) => newRecord(table, key, null)));
  return changed(await propagate(keys));
}
