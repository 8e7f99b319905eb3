/* What `migrate plan` reports, and what keeps `join` and `switch` from starting. */
import pMap from 'p-map';
import { errorText, isMqError } from '@raftmq/base';
import {
  isSettled,
  type MigrationOrder,
  parseDelayLevels,
  responseCode,
  TypedRemotingClient,
} from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { readCatalog, typeOf } from '../catalog.js';
import { uncopiedOfGroup, uncopiedOfTopic } from '../copied-fields.js';
import { groupObstacle, topicObstacle } from '../definitions.js';
import { brokersAt, type RemotingBroker } from '../remoting-broker.js';
import { type Clusters, oldTopics, type Survey, union } from './clusters.js';
import { Consumers } from './consumers.js';
import { entriesOf, newQueueCount } from './definitions.js';
import { type Member } from '../responses.js';

/** The topics or consumer groups that are read at the same time. */
export const AT_ONCE = { concurrency: 16 };
const PROBE_TIMEOUT_MS = 5_000;
/** The number of release 4.0.0 in remoting frames. */
const V4_0_0 = 213;

export interface Plan {
  readonly nameservers: readonly { readonly address: string; readonly kind: string }[];
  readonly oldBrokers: readonly string[];
  readonly topics: readonly {
    readonly name: string;
    readonly type: string;
    /** At each broker group of RaftMQ. */
    readonly newQueues: number;
    readonly order: MigrationOrder;
    readonly groups: readonly string[];
  }[];
  readonly groups: readonly {
    readonly name: string;
    readonly members: number;
    readonly isBroadcasting: boolean;
    readonly isOrderly: boolean;
    /** Such as `JAVA 4.9.7`. */
    readonly clients: readonly string[];
  }[];
  /** Each with its remedy. */
  readonly obstacles: readonly string[];
  /** What the operator should know, but does not have to change. */
  readonly notes: readonly string[];
}

export async function plan(clusters: Clusters, survey: Survey): Promise<Plan> {
  const { old, isWanted } = survey;
  const consumers = new Consumers(survey);
  const names = oldTopics(survey);
  const describeTopic = async (name: string): Promise<Plan['topics'][number]> => ({
    name,
    type: typeOf(entriesOf(survey, name)[0]!),
    newQueues: newQueueCount(survey, name),
    order: await defaultOrder(survey, consumers, name),
    groups: await consumers.awaited(name),
  });
  const describeGroup = async (name: string): Promise<Plan['groups'][number]> => {
    const { members, isBroadcasting } = await consumers.oldMembers(name);
    const [isOrderly, clients] = [await consumers.isOrderly(name), union(members.map(releaseOf))];
    return { name, members: members.length, isBroadcasting, isOrderly, clients };
  };
  const groupNames = union(...old.map(({ catalog }) => [...catalog.groups.keys()])).filter((name) =>
    isWanted(name, 'group'),
  );
  return {
    nameservers: survey.nameservers.map(({ address, kind }) => ({ address, kind })),
    oldBrokers: old.map(({ broker }) => broker.name),
    topics: await pMap(names, describeTopic, AT_ONCE),
    groups: await pMap(groupNames, describeGroup, AT_ONCE),
    obstacles: [...survey.unavailable, ...(await obstacles(clusters, survey, names))],
    notes: await notes(survey, names),
  };
}

/** A topic keeps its order if it is declared as ordered, or has an orderly consumer group. */
export async function defaultOrder(
  survey: Survey,
  consumers: Consumers,
  topic: string,
): Promise<MigrationOrder> {
  const stored = survey.topics.get(topic);
  if (stored !== undefined && (stored.order !== 'none' || !isSettled(stored.phase)))
    return stored.order;
  if (entriesOf(survey, topic).some((one) => one.order === true || typeOf(one) === 'FIFO'))
    return 'keep';
  for (const group of await consumers.awaited(topic))
    if (await consumers.isOrderly(group)) return 'keep';
  return 'none';
}

/** What would make clients fail, or messages go astray, if these topics were switched. */
export async function obstacles(
  clusters: Clusters,
  survey: Survey,
  topics: readonly string[],
): Promise<string[]> {
  const { old, fresh, isWanted } = survey;
  const found = nameObstacles(survey);
  if (old.length === 0 || found.length > 0) return found;
  found.push(...(await accessObstacles(clusters, survey)), ...(await settingObstacles(survey)));
  for (const name of union(...old.map(({ catalog }) => [...catalog.groups.keys()])))
    if (isWanted(name, 'group')) found.push(groupObstacle(name) ?? '');
  const existing = await readCatalog(fresh[0]!.broker);
  const ofTopic = async (topic: string): Promise<string | null> => {
    const { orderTopicConf, queueDatas } = await survey.nameservers[0]!.route(topic);
    if (orderTopicConf)
      return `the order configuration of topic ${topic} would keep its sends at the old brokers: remove it with "mqadmin updateOrderConf -m delete -t ${topic}"`;
    const other = survey.foreign.find((one) =>
      queueDatas.some((at) => at.brokerName === one.brokerName),
    );
    if (other !== undefined)
      return `topic ${topic} also has queues in the cluster ${other.cluster}: add --except topic:${topic}`;
    const isUnused = !survey.topics.has(topic) && !survey.migration.isFinishing;
    const queues = fresh.flatMap(({ topics: own }) => own.get(topic)?.queues ?? []);
    if (isUnused && queues.some(({ minOffset, maxOffset }) => minOffset < maxOffset))
      return `topic ${topic} already has messages in RaftMQ, which its consumer groups would receive: run "raftmq topic delete ${topic}", or add --except topic:${topic}`;
    return topicObstacle(entriesOf(survey, topic)[0]!, existing.topics.get(topic));
  };
  const present = topics.filter((topic) => entriesOf(survey, topic).length > 0);
  found.push(...(await pMap(present, ofTopic, AT_ONCE)).map((one) => one ?? ''));
  return found.filter((one) => one !== '');
}

function nameObstacles({
  migration,
  clusterName,
  foreign,
  fresh,
  nameservers,
  stored,
}: Survey): string[] {
  const taken = [...migration.oldBrokers, ...foreign.map(({ brokerName }) => brokerName)];
  const own = nameservers.find(({ kind }) => kind === 'RaftMQ');
  if (stored === null && own !== undefined)
    return [`${own.address} is a NameServer of RaftMQ: give --from those of Apache RocketMQ`];
  const others = union(foreign.map(({ cluster }) => cluster));
  return [
    ...(migration.oldBrokers.length > 0
      ? []
      : [
          `the NameServers have no broker of the cluster ${clusterName}, only of: ${others.join(', ') || 'none'}. Create RaftMQ with the name of the old cluster ("raftmq init --cluster NAME")`,
        ]),
    ...fresh
      .filter(({ info }) => taken.includes(info.name))
      .map(
        ({ info }) =>
          `both clusters have a broker group named ${info.name}: create RaftMQ with another name ("raftmq init --broker-group raftmq-a")`,
      ),
  ];
}

/** Connects to RaftMQ as the applications would, and to the NameServers as the brokers would. */
async function accessObstacles({ oldClient, admin }: Clusters, survey: Survey): Promise<string[]> {
  const found: string[] = [];
  const attempt = (
    call: Promise<unknown>,
    describe: (reason: string) => string,
  ): Promise<unknown> =>
    call.catch((error: unknown) => {
      if (!isMqError(error)) throw error;
      found.push(describe(errorText(error)));
    });
  for (const { info } of survey.fresh) {
    const { remotingAddress, grpcAddress } = info.replicas.find(
      (one) => one.nodeId === info.leaderId,
    )!;
    const options = { transport: oldClient, name: info.name, timeoutMs: PROBE_TIMEOUT_MS };
    const broker = new TypedRemotingClient({ ...options, address: remotingAddress || grpcAddress });
    await attempt(
      broker.call('GET_BROKER_RUNTIME_INFO'),
      (reason) =>
        `RaftMQ would refuse the applications of the old cluster (${reason}): set "tlsMode: permissive" and "tlsOutgoing: true" for clients without TLS; import their users, or set "accessControl: audit" and "allowAnonymous: true" for clients without credentials`,
    );
  }
  const plain = new RemotingClient();
  for (const { address } of survey.nameservers)
    await attempt(
      brokersAt(plain, address),
      (reason) =>
        `brokers register without TLS (${reason}): start that NameServer with tls.server.mode=permissive`,
    );
  plain.close();
  for (const { address, config } of survey.nameservers)
    if (config.get('deleteTopicWithBrokerRegistration') === 'true')
      found.push(
        `${address} would delete the routes that a registration does not repeat: run "mqadmin updateNamesrvConfig -n ${address} -k deleteTopicWithBrokerRegistration -v false"`,
      );
  const users = await oldUsers(survey.old[0]!.broker);
  const known = users.length === 0 ? [] : (await admin.access.listUsers()).map(({ name }) => name);
  const missing = users.filter((name) => !known.includes(name));
  if (missing.length > 0)
    found.push(
      `RaftMQ lacks the users ${missing.join(', ')}: create them with their passwords and ACLs ("raftmq user create", "raftmq acl grant")`,
    );
  return found;
}

/** Only release 5 lists its users. */
async function oldUsers(broker: RemotingBroker): Promise<string[]> {
  if ((await broker.config()).get('authenticationEnabled') !== 'true') return [];
  const { code, body } = await broker.invoke('AUTH_LIST_USER');
  if (code !== responseCode.SUCCESS) return [];
  return Array.from(String(body).matchAll(/"username":"([^"]*)"/g), ([, name]) => name!);
}

/** The settings with which the same send would have another result. */
async function settingObstacles({ old, fresh }: Survey): Promise<string[]> {
  const own = await fresh[0]!.broker.config();
  const found: string[] = [];
  for (const { broker } of old) {
    const config = await broker.config();
    const [levels, ownLevels] = [config, own].map((one) => one.get('messageDelayLevel') ?? '');
    if (String(parseDelayLevels(levels!)) !== String(parseDelayLevels(ownLevels!)))
      found.push(`the old brokers have other delay levels: set "messageDelayLevel: ${levels}"`);
    const sizeBytes = Number(config.get('maxMessageSize'));
    if (sizeBytes > Number(own.get('maxMessageSize')))
      found.push(`the old brokers accept larger messages: set "maxMessageBytes: ${sizeBytes}"`);
  }
  return union(found);
}

async function notes(survey: Survey, topics: readonly string[]): Promise<string[]> {
  const { old, fresh, foreign, isWanted } = survey;
  const own = await fresh[0]!.broker.config();
  const found = union(foreign.map(({ cluster }) => cluster)).map(
    (name) =>
      `the cluster ${name} also uses these NameServers, so they cannot be replaced before it has left`,
  );
  const notCopied = (owner: string, settings: readonly string[]): string[] =>
    settings.length === 0 ? [] : [`not copied: ${settings.join(', ')} of ${owner}`];
  for (const { broker, catalog } of old) {
    const config = await broker.config();
    if (
      config.get('autoCreateTopicEnable') === 'true' &&
      own.get('autoCreateTopicEnable') !== 'true'
    )
      found.push(
        'the old brokers create topics on first use, and RaftMQ does not: if applications rely on that, run "raftmq config set autoCreateTopic true"',
      );
    if (config.get('aclEnable') === 'true')
      found.push(
        'the old brokers do not list their users: make sure that "raftmq acl import" has read all their files, and give credentials to the clients that are admitted by address',
      );
    for (const [name, group] of catalog.groups)
      if (isWanted(name, 'group'))
        found.push(...notCopied(`consumer group ${name}`, uncopiedOfGroup(group)));
  }
  for (const topic of topics)
    for (const entry of entriesOf(survey, topic)) {
      const settings = uncopiedOfTopic(entry).filter((one) => !one.startsWith('perm='));
      found.push(...notCopied(`topic ${topic}`, settings));
    }
  return union(found);
}

/** Java clients number each release and its snapshot, with ten releases in each minor version. */
function releaseOf({ language, version }: Member): string {
  const index = Math.floor((version - V4_0_0) / 2);
  if (language !== 'JAVA' || !(index >= 0)) return language;
  return `${language} ${4 + Math.floor(index / 100)}.${Math.floor(index / 10) % 10}.${index % 10}`;
}
