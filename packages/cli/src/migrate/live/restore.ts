/*
 * `migrate restore`: makes the old cluster serve every topic alone, without RaftMQ. It has no lease,
 * which RaftMQ stores. It needs none, because it only adds permissions.
 */
import pMap from 'p-map';
import { errorText, MqError } from '@raftmq/base';
import { isGroupTopic, READ_WRITE, WRITABLE } from '@raftmq/protocol';
import { mergeBrokers, RemotingBroker } from '../remoting-broker.js';
import { type BrokerData } from '../responses.js';
import { runtimeFigures } from '../unfinished.js';
import { AT_ONCE, available, type OldBroker, openOldBroker, union } from './clusters.js';
import { Nameserver } from './nameserver.js';
import { setBrokerPermission, setTopicPermission } from './old-brokers.js';
import { refusal, type Run, someOf } from './operator.js';
import { brokersToReopen, restoredPermissions } from './steps/reopen.js';
import { oldSideOf, routesOf } from './topic-views.js';

/** A broker registers a change within milliseconds, unless it cannot reach the NameServer. */
const ROUNDS_MAX = 10;
/** The NameServers list the brokers of a lost host for two minutes. */
const PROBE_TIMEOUT_MS = 5_000;

export interface RestoreOptions {
  readonly nameservers: readonly string[];
  /** '' if the NameServers have only one. */
  readonly cluster: string;
  /** The topics that stay as they are. */
  readonly except: readonly string[];
}

export interface Restored {
  readonly topics: readonly string[];
  /** Those whose `brokerPermission` was changed. */
  readonly brokers: readonly string[];
  /** The servers that did not respond, one sentence each. RaftMQ is usually among them. */
  readonly unavailable: readonly string[];
  /** The routes that still lack a writable queue of an old broker. */
  readonly problems: readonly string[];
}

interface OldCluster extends Omit<Restored, 'problems'> {
  readonly nameservers: readonly Nameserver[];
  readonly old: readonly OldBroker[];
  /** The topics of applications that are not excepted. */
  readonly wanted: readonly string[];
}

/** @throws MqError HA_NOT_AVAILABLE if no NameServer responds; PRECONDITION_FAILED */
export async function restore(run: Run, options: RestoreOptions): Promise<Restored> {
  const { ask, note } = run.operator;
  const confirmed = await read(run, options);
  const { topics, brokers } = confirmed;
  if (topics.length > 0)
    note(
      `This changes the old cluster: ${topics.join(', ')} will be readable and writable. If you had restricted one of them yourself, add --except NAME.`,
    );
  if (brokers.length > 0)
    note(`${brokers.join(', ')} will be writable again (brokerPermission=6).`);
  if (topics.length + brokers.length > 0) await ask?.('restore the old cluster');
  const now = ask === null ? confirmed : await read(run, options);
  if (String([now.topics, now.brokers]) !== String([topics, brokers]))
    throw refusal('the cluster has changed since the question; run the command again');

  const reopen = (topic: string): Promise<unknown> => {
    const permissions = restoredPermissions(oldSideOf(now.old, topic));
    const changed = now.old.filter(({ broker }) => permissions.has(broker.name));
    return Promise.all(
      changed.map((one) => setTopicPermission(one, topic, permissions.get(one.broker.name)!)),
    );
  };
  const register = (one: OldBroker): Promise<void> =>
    setBrokerPermission(one, brokers.includes(one.broker.name) ? READ_WRITE : one.permission);
  // A NameServer that was not given may have restarted; see `lacksTopics`.
  if (topics.length + brokers.length > 0) await Promise.all(now.old.map(register));
  await pMap(topics, reopen, AT_ONCE);
  let problems: string[] = [];
  let round = 0;
  await run.until(async () => {
    problems = await unwritable(now);
    if (problems.length === 0 || ++round === ROUNDS_MAX) return null;
    // An interrupted step may have set a route at the NameServers.
    if (round === 2) await Promise.all(now.old.map(register));
    return [`waiting for the routes of ${problems.length} topics`];
  });
  return { topics, brokers, unavailable: now.unavailable, problems };
}

async function read({ clusters }: Run, options: RestoreOptions): Promise<OldCluster> {
  const { oldClient } = clusters;
  const unavailable: string[] = [];
  const opening = options.nameservers.map((address) => Nameserver.open(oldClient, address));
  const nameservers = await available(unavailable, opening);
  if (nameservers.length === 0) throw new MqError('HA_NOT_AVAILABLE', unavailable.join('; '));
  const listed = mergeBrokers(nameservers.map(({ brokers }) => brokers));
  const names = union(listed.map(({ cluster }) => cluster));
  if (options.cluster === '' && names.length > 1)
    throw refusal(
      `the NameServers have the clusters ${someOf(names)}; give one of them with --cluster`,
    );
  const own = listed.filter(({ cluster }) => cluster === (options.cluster || cluster));
  const open = async (data: BrokerData): Promise<OldBroker | null> => {
    const { version } = await runtimeFigures(
      new RemotingBroker(oldClient, data, PROBE_TIMEOUT_MS),
    ).catch((error: unknown) => {
      // RaftMQ may also refuse the old cluster's credentials.
      throw new MqError('HA_NOT_AVAILABLE', `${data.brokerName}: ${errorText(error)}`);
    });
    return version === 'RaftMQ' ? null : openOldBroker(oldClient, data);
  };
  const opened = await available(unavailable, own.map(open));
  const old = opened.filter((one) => one !== null);
  if (old.length === 0)
    throw refusal('no old broker is running; if they were stopped, start them first', unavailable);
  const all = union(...old.map(({ catalog }) => [...catalog.topics.keys()]));
  const unknown = options.except.find((name) => !all.includes(name));
  if (unknown !== undefined) throw refusal(`--except ${unknown} names no topic of the old brokers`);
  const wanted = all.filter((name) => !isGroupTopic(name) && !options.except.includes(name));
  const sides = wanted.map((topic) => oldSideOf(old, topic));
  const reopened = sides.map((side) =>
    brokersToReopen({ ...side, old: new Map([...side.old, ...restoredPermissions(side)]) }),
  );
  const topics = wanted.filter((_, i) => restoredPermissions(sides[i]!).size > 0);
  return { nameservers, old, wanted, topics, brokers: union(...reopened), unavailable };
}

async function unwritable({ nameservers, old, wanted }: OldCluster): Promise<string[]> {
  const ofTopic = async (topic: string): Promise<string[]> => {
    const routes = await routesOf(nameservers, topic);
    if (routes.size === 0) return [`no NameServer has reported the route of topic ${topic}`];
    return [...routes].flatMap(([address, route]) =>
      old.some(({ broker }) => ((route.get(broker.name) ?? 0) & WRITABLE) !== 0)
        ? []
        : `topic ${topic} has no writable queue of an old broker at ${address}`,
    );
  };
  return (await pMap(wanted, ofTopic, AT_ONCE)).flat();
}
