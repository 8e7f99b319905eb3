/* What `migrate plan` reports, and what keeps `join` and `switch` from starting. */
import pMap from 'p-map';
import { errorText, formatHostPort, isMqError, tryParseHostPort, shellWord } from '@raftmq/base';
import {
  isSettled,
  type MigrationOrder,
  retryTopic,
  responseCode,
  TypedRemotingClient,
} from '@raftmq/protocol';
import { isLoopback } from '@raftmq/auth';
import { readCatalog, typeOf } from '../catalog.js';
import { uncopiedOfGroup, uncopiedOfTopic } from '../copied-fields.js';
import { groupObstacle, topicObstacle } from '../definitions.js';
import { brokersAt } from '../remoting-broker.js';
import { runtimeFigures } from '../unfinished.js';
import {
  AT_ONCE,
  type Clusters,
  isTransient,
  type OldBroker,
  oldTopics,
  type Survey,
  union,
} from './clusters.js';
import { Consumers } from './consumers.js';
import { entriesOf, newQueueCount } from './definitions.js';
import { type Member } from '../responses.js';
import { someOf } from './operator.js';
import { compareSettings, type SettingDifference } from './settings.js';

/** The releases against which the project's tests run the whole guide. */
const TESTED_RELEASES = ['4.9.7', '5.5.1'];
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
  /** The settings with which applications would see another behavior, retention first. Some are obstacles too. */
  readonly settings: readonly SettingDifference[];
  /** Each with its remedy. */
  readonly obstacles: readonly string[];
  /** What the operator should know, but does not have to change. */
  readonly notes: readonly string[];
}

export async function plan(clusters: Clusters, survey: Survey): Promise<Plan> {
  const { old, isWanted } = survey;
  const consumers = new Consumers(clusters, survey);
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
    const isOrderly = (await consumers.orderOf(name)) === 'orderly';
    const clients = union(members.map(releaseOf));
    return { name, members: members.length, isBroadcasting, isOrderly, clients };
  };
  const groupNames = union(...old.map(({ catalog }) => [...catalog.groups.keys()])).filter((name) =>
    isWanted(name, 'group'),
  );
  const { differences, unknownKeys } = await settingDifferences(clusters, survey);
  const found = notes(survey, names);
  if (unknownKeys.length > 0)
    found.push(
      `these settings are unknown to RaftMQ, and were not compared: ${unknownKeys.join(', ')}`,
    );
  const choosing = await pMap(
    groupNames,
    async (name) => {
      const { members, topics } = await consumers.oldMembers(name);
      return members.length > 0 && topics.every((one) => one === retryTopic(name)) ? [name] : [];
    },
    AT_ONCE,
  );
  if (choosing.flat().length > 0)
    found.push(
      `the members of ${someOf(choosing.flat())} choose their queues themselves, as with assign(): a switch waits until they read the new queues, so restart them during it unless they discover queues`,
    );
  return {
    nameservers: survey.nameservers.map(({ address, kind }) => ({ address, kind })),
    oldBrokers: old.map(({ broker }) => broker.name),
    topics: await pMap(names, describeTopic, AT_ONCE),
    groups: await pMap(groupNames, describeGroup, AT_ONCE),
    obstacles: [...survey.unavailable, ...(await obstacles(clusters, survey, names))],
    settings: differences,
    notes: found,
  };
}

/** A topic keeps its order if it is declared as ordered, or has a consumer group that may be orderly. */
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
    if (['orderly', 'silent'].includes(await consumers.orderOf(group))) return 'keep';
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
  if (found.length > 0) return found;
  if (old.length === 0) return nameserverObstacles(clusters, survey);
  const { differences } = await settingDifferences(clusters, survey);
  for (const { key, text, isHarmful } of differences)
    if (isHarmful && !survey.isAccepted('setting', key))
      found.push(`${text}; or add --accept setting:${key}`);
  found.push(
    ...(await clusterObstacles(clusters, survey)),
    ...(await accessObstacles(clusters, survey)),
  );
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

/** What makes the evidence of any step unreliable. */
export async function clusterObstacles(clusters: Clusters, survey: Survey): Promise<string[]> {
  const releases = await Promise.all(
    survey.old.map(async ({ broker }) => (await runtimeFigures(broker)).version),
  );
  const untested = union(releases).filter(
    (release) => !TESTED_RELEASES.includes(release) && !survey.isAccepted('release', release),
  );
  return [
    ...untested.map(
      (release) =>
        `an old broker runs release ${release}, and a migration is tested only with ${TESTED_RELEASES.join(' and ')}: upgrade it, or try the migration on a copy of the cluster and add --accept release:${release}`,
    ),
    ...(await nameserverObstacles(clusters, survey)),
  ];
}

/** At a NameServer that RaftMQ does not know, a switched topic has no writable queue. */
export async function nameserverObstacles(
  { oldClient }: Clusters,
  survey: Survey,
): Promise<string[]> {
  const { nameservers: given } = survey.migration;
  const found: string[] = [];
  /** Who uses each of the other addresses. */
  const users = new Map((survey.stored?.nameservers ?? []).map((address) => [address, 'RaftMQ']));
  for (const one of survey.old) {
    const addresses = nameserversOf(one, given);
    for (const address of addresses) users.set(address, one.broker.name);
    if (addresses.length === 0 && !survey.isAccepted('nameserver', 'unlisted'))
      found.push(
        `${one.broker.name} does not list its NameServers in namesrvAddr: make sure that --from has all of them, and add --accept nameserver:unlisted`,
      );
  }
  const others = [...users].filter(([address]) => !given.includes(address));
  const all = union(
    given,
    others.map(([address]) => address),
  );
  const from = `--from ${shellWord(all.join(';'))}`;
  for (const [address, user] of others) {
    const responds = await brokersAt(oldClient, address).then(
      () => true,
      (error: unknown) => !isTransient(error),
    );
    const lacking = `${user} also registers at the NameServer ${address}`;
    if (responds) found.push(`${lacking}: run "raftmq migrate join ${from}"`);
    else if (!survey.isAccepted('nameserver', address))
      found.push(
        `${lacking}, which does not respond: start it and add it to --from; if it is gone, or is another name of a given one, add --accept nameserver:${address}`,
      );
  }
  return found;
}

/** A loopback address is one on the broker's host, unless the operator has given one with its port. */
function nameserversOf({ config }: OldBroker, given: readonly string[]): string[] {
  return (config.get('namesrvAddr')?.match(/[^;\s]+/g) ?? []).map((address) => {
    const { host = '', port = 0 } = tryParseHostPort(address) ?? {};
    if (!isLoopback(host)) return address;
    const isSame = (one: string): boolean =>
      isLoopback(tryParseHostPort(one)!.host) && tryParseHostPort(one)!.port === port;
    return given.find(isSame) ?? formatHostPort(config.get('brokerIP1') ?? host, port);
  });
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
async function accessObstacles(
  { oldClient, plainClient, admin }: Clusters,
  survey: Survey,
): Promise<string[]> {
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
        `RaftMQ would refuse the applications of the old cluster (${reason}): create it with "raftmq init --migration anonymous", or with "--migration authenticated" and their users`,
    );
  }
  for (const { address } of survey.nameservers)
    await attempt(
      brokersAt(plainClient, address),
      (reason) =>
        `brokers register without TLS (${reason}): start that NameServer with tls.server.mode=permissive`,
    );
  for (const { address, config } of survey.nameservers)
    if (config.get('deleteTopicWithBrokerRegistration') === 'true')
      found.push(
        `${address} would delete the routes that a registration does not repeat: run "mqadmin updateNamesrvConfig -n ${address} -k deleteTopicWithBrokerRegistration -v false"`,
      );
  const users = await oldUsers(survey.old[0]!);
  const known = users.length === 0 ? [] : (await admin.access.listUsers()).map(({ name }) => name);
  const missing = users.filter((name) => !known.includes(name));
  if (missing.length > 0)
    found.push(
      `RaftMQ lacks the users ${missing.join(', ')}: create them with their passwords and ACLs ("raftmq user create", "raftmq acl grant")`,
    );
  return found;
}

/** Only release 5 lists its users. */
async function oldUsers({ broker, config }: OldBroker): Promise<string[]> {
  if (config.get('authenticationEnabled') !== 'true') return [];
  const { code, body } = await broker.invoke('AUTH_LIST_USER');
  if (code !== responseCode.SUCCESS) return [];
  return Array.from(String(body).matchAll(/"username":"([^"]*)"/g), ([, name]) => name!);
}

async function settingDifferences(
  { admin }: Clusters,
  { old }: Survey,
): Promise<ReturnType<typeof compareSettings>> {
  const { settings } = await admin.settings.list();
  const all = old.map(({ config }) => compareSettings(config, settings));
  const differences = all.flatMap((one) => one.differences);
  return {
    differences: [...new Map(differences.map((one) => [one.text, one])).values()],
    unknownKeys: union(...all.map(({ unknownKeys }) => unknownKeys)),
  };
}

function notes(survey: Survey, topics: readonly string[]): string[] {
  const { old, foreign, isWanted } = survey;
  const found = union(foreign.map(({ cluster }) => cluster)).map(
    (name) =>
      `the cluster ${name} also uses these NameServers, so they cannot be replaced before it has left`,
  );
  const notCopied = (owner: string, settings: readonly string[]): string[] =>
    settings.length === 0 ? [] : [`not copied: ${settings.join(', ')} of ${owner}`];
  for (const { config, catalog } of old) {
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
