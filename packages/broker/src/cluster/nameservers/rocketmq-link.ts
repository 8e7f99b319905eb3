/*
 * The registration of one replica at one NameServer of Apache RocketMQ, over the remoting protocol.
 *
 * That NameServer gives broker ID 0 to the last claimant (4.9), reports success for a registration
 * that it ignores (5.x), and reads topics only when `dataVersion` changes. So the link does not
 * trust a response: it reads the list of brokers, and registers with a new version when that is wrong.
 */
import {
  checked,
  errorText,
  isMqError,
  LogRateLimiter,
  MqError,
  PeriodicTask,
  shape,
  Slicer,
  type Clock,
  type Logger,
  type Steps,
} from '@raftmq/base';
import {
  parseJsonBody,
  responseCode,
  type RouteTopic,
  type ShownQueues,
  TypedRemotingClient,
} from '@raftmq/protocol';
import { type Frame, RemotingClient } from '@raftmq/rpc';

/** What a replica tells the NameServers of Apache RocketMQ. */
export interface RocketMqRegistration {
  readonly cluster: string;
  readonly brokerName: string;
  readonly brokerAddr: string;
  /** 0 for the leader. */
  readonly brokerId: number;
  readonly term: number;
  /** Changes whenever `topics` may have changed. */
  readonly topicsVersion: string;
  /** All topics are registered again when this rises. */
  readonly repairRevision: number;
  readonly topics: Iterable<Omit<RouteTopic, 'type'> & Partial<Pick<ShownQueues, 'writers'>>>;
  /** The join was restored from a backup, and no operator has repeated it. */
  readonly isJoinedInBackup: boolean;
  /**
   * The addresses of all replicas, if their data comes from a backup; otherwise null. The backup names
   * the NameServers of the original, which may still run.
   */
  readonly restoredAddrs: readonly string[] | null;
}

export interface RocketMqLinkOptions {
  readonly address: string;
  /** @returns null while this replica must not be in the routes */
  readonly registration: () => RocketMqRegistration | null;
  /** Rejects unless a majority still accepts this replica as its leader. */
  readonly confirmLeading: () => Promise<unknown>;
  /** Called when the server at the address turns out to be of RaftMQ, or of Apache RocketMQ. */
  readonly onKind: (kind: 'raftmq' | 'rocketmq') => void;
  /** Whether this replica is registered at a RaftMQ NameServer at the address. */
  readonly isReplaced: () => boolean;
  /** Default: a new `RemotingClient`. */
  readonly connect?: () => Pick<RemotingClient, 'invoke' | 'close'>;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** The last registration that the NameServer has accepted. */
interface Sent {
  readonly identity: string;
  readonly topicsVersion: string;
  readonly repairRevision: number;
  /** See {@link encode}. */
  readonly topics: ReadonlyMap<string, string | null>;
  readonly atMs: number;
}

interface BrokerList {
  readonly brokerAddrTable: Readonly<
    Record<string, { readonly brokerAddrs: Readonly<Record<string, string>> }>
  >;
}

type Brokers = BrokerList['brokerAddrTable'];

const CHECK_INTERVAL_MS = 1_000;
/** If an old broker is first at a restarted NameServer, a switched topic has no writable queue there. */
const RETRY_INTERVAL_MS = 200;
/** Apache's brokers register at least every 60 s. One that is missing for longer is down. */
const OLD_BROKERS_MS = 65_000;
/** The NameServer removes a broker that has been silent for 120 s. */
const REGISTER_INTERVAL_MS = 30_000;
/** A timeout closes the connection, and the NameServer then removes the replica. */
const TIMEOUT_MS = 15_000;
const LOG_INTERVAL_MS = 30_000;
/** A reason may quote the NameServer. */
const REASON_LENGTH_MAX = 1_024;
/** Parsing blocks the event loop. Several thousand brokers fit. */
const BROKER_LIST_BYTES_MAX = 1024 * 1024;
const BROKER_LIST = shape.object<BrokerList>({
  brokerAddrTable: shape.table(shape.object({ brokerAddrs: shape.table(shape.text) })),
});
/** A RaftMQ NameServer does not have the request, and may first ask for credentials. */
const RAFTMQ_CODES: readonly number[] = [
  responseCode.REQUEST_CODE_NOT_SUPPORTED,
  responseCode.NO_PERMISSION,
];

export class RocketMqLink {
  /** Whether the NameServer lists this replica under its current broker ID, as of the last check. */
  isRegistered = false;
  readonly #options: RocketMqLinkOptions;
  readonly #task: PeriodicTask;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #transport: Pick<RemotingClient, 'invoke' | 'close'>;
  #sent: Sent | null = null;
  #isUnreachable = false;
  /** When the NameServer last lacked this replica, and so may have restarted. */
  #unlistedAtMs = -Infinity;
  #dataVersion = { timestamp: 0, counter: 0, stateVersion: 0 };

  constructor(options: RocketMqLinkOptions) {
    this.#options = options;
    this.#transport = this.#connect();
    this.#task = new PeriodicTask({
      clock: options.clock,
      intervalMs: () => (this.#isUnreachable ? RETRY_INTERVAL_MS : CHECK_INTERVAL_MS),
      run: () => this.#update(),
      onError: (error) => {
        if (!isMqError(error)) throw error;
        this.#isUnreachable = error.code === 'HA_NOT_AVAILABLE';
        this.#failed(errorText(error));
      },
    });
    this.#task.start(0);
  }

  /** The registration may have changed. */
  changed(): void {
    this.#task.wake();
  }

  /** Closes the connection, so that the NameServer removes this replica. */
  close(): void {
    this.#task.stop();
    this.#transport.close();
    this.isRegistered = false;
  }

  #connect(): Pick<RemotingClient, 'invoke' | 'close'> {
    return this.#options.connect?.() ?? new RemotingClient();
  }

  get #nameserver(): TypedRemotingClient {
    const { address } = this.#options;
    return new TypedRemotingClient({ transport: this.#transport, address, timeoutMs: TIMEOUT_MS });
  }

  async #update(): Promise<void> {
    const { registration, isReplaced, clock } = this.#options;
    const own = registration();
    this.#isUnreachable = false;
    if (own === null || isReplaced()) {
      this.#transport.close();
      this.#transport = this.#connect();
      this.isRegistered = false;
      return;
    }
    if (own.isJoinedInBackup)
      return this.#failed(
        'this broker group was restored from a backup; once the original is gone for good, run "raftmq migrate join"',
      );
    const sent = this.#sent;
    const identity = `${own.brokerAddr} ${own.brokerId} ${own.term}`;
    if (identity !== sent?.identity) this.isRegistered = false;
    const brokers = await this.#brokers();
    const isListed = identity === sent?.identity && this.#check(own, brokers);
    const atMs = clock.monotonicMs();
    if (!isListed) this.#unlistedAtMs = atMs;
    const masters =
      atMs - this.#unlistedAtMs < OLD_BROKERS_MS
        ? Object.keys(brokers).filter((name) => 0 in brokers[name]!.brokerAddrs)
        : null;
    const topicsVersion = `${own.topicsVersion} ${masters?.sort().join()}`;
    const repairRevision = Math.max(own.repairRevision, isListed ? sent.repairRevision : 0);
    const isWhole = !isListed || repairRevision > sent.repairRevision;
    const hasChanged = isWhole || topicsVersion !== sent.topicsVersion;
    if (!hasChanged && atMs - sent.atMs < REGISTER_INTERVAL_MS) return;
    if (!isListed && isOriginalListed(own, brokers))
      return this.#failed(
        'this broker group was restored from a backup, and the original is still registered; stop one of them',
      );
    // Only the topics of broker ID 0 are read.
    const shown = own.brokerId === 0 ? own.topics : [];
    const topics = await new Slicer(clock, 'clients').run(encode(shown, masters));
    if (hasChanged) {
      const counter = this.#dataVersion.counter + 1;
      this.#dataVersion = {
        timestamp: Math.round(clock.wallMs()),
        counter,
        stateVersion: own.term,
      };
    }
    // A change of one topic must not undo what `raftmq migrate` has just set in the route of another.
    const members = [...topics].flatMap(([name, member]) =>
      member === null || (hasChanged && !isWhole && sent.topics.get(name) === member) ? [] : member,
    );
    // A topic that is merely left out stays in the route.
    for (const name of sent?.topics.keys() ?? [])
      if (!topics.has(name)) members.push(memberOf({ name }));
    // After a failure, it is unknown what the NameServer has.
    if (sent !== null) this.#sent = { ...sent, identity: '' };
    if (!(await this.#register(own, members))) return;
    this.#sent = { identity, topicsVersion, repairRevision, topics, atMs };
    if (!this.#check(own, await this.#brokers()))
      this.#failed(`it does not list this replica with broker ID ${own.brokerId}`);
  }

  #check({ brokerName, brokerAddr, brokerId }: RocketMqRegistration, brokers: Brokers): boolean {
    const isListed = addressesOf(brokerName, brokers)[brokerId] === brokerAddr;
    const { address, logger } = this.#options;
    if (isListed && !this.isRegistered)
      logger.info({ namesrv: address, brokerId }, 'registered at Apache RocketMQ');
    return (this.isRegistered = isListed);
  }

  /** A RaftMQ NameServer may refuse the request. The registration then shows what it is. */
  async #brokers(): Promise<Brokers> {
    const response = await this.#nameserver.invoke('GET_BROKER_CLUSTER_INFO');
    return response.code === responseCode.SUCCESS ? decodeBrokerList(response).brokerAddrTable : {};
  }

  /** @returns false if the server is a RaftMQ NameServer */
  async #register(own: RocketMqRegistration, topics: readonly string[]): Promise<boolean> {
    const { confirmLeading, onKind } = this.#options;
    if (own.brokerId === 0) await confirmLeading();
    const fields = {
      clusterName: own.cluster,
      brokerName: own.brokerName,
      brokerAddr: own.brokerAddr,
      brokerId: own.brokerId,
      haServerAddr: '',
      compressed: false,
      bodyCrc32: 0,
    };
    // Release 5 refuses a first registration that has exactly one topic.
    for (const members of topics.length === 1 && !this.isRegistered ? [[], topics] : [topics]) {
      const version = JSON.stringify({
        ...this.#dataVersion,
        ...(members !== topics && { counter: 0 }),
      });
      const table = `{"dataVersion":${version},"topicConfigTable":{${members.join()}}}`;
      const body = Buffer.from(`{"filterServerList":[],"topicConfigSerializeWrapper":${table}}`);
      const options = { body, accepted: RAFTMQ_CODES };
      const { code } = await this.#nameserver.call('REGISTER_BROKER', fields, options);
      if (!this.#task.isStarted) return false;
      onKind(code === responseCode.SUCCESS ? 'rocketmq' : 'raftmq');
      if (code !== responseCode.SUCCESS) return (this.isRegistered = false);
    }
    return true;
  }

  #failed(reason: string): void {
    const { address, clock, logger } = this.#options;
    this.isRegistered = false;
    const suppressed = this.#logLimiter.pass(clock.monotonicMs());
    if (suppressed === null || !this.#task.isStarted) return;
    logger.warn(
      { namesrv: address, reason: reason.slice(0, REASON_LENGTH_MAX), suppressed },
      'not registered at Apache RocketMQ',
    );
  }
}

/** The addresses of a broker group, by broker ID. */
function addressesOf(brokerName: string, brokers: Brokers): Readonly<Record<string, string>> {
  return Object.hasOwn(brokers, brokerName) ? brokers[brokerName]!.brokerAddrs : {};
}

function isOriginalListed(own: RocketMqRegistration, brokers: Brokers): boolean {
  const { brokerName, restoredAddrs } = own;
  const listed = Object.values(addressesOf(brokerName, brokers));
  if (restoredAddrs === null || listed.length === 0) return false;
  return !listed.some((address) => restoredAddrs.includes(address));
}

/**
 * The members of the topic table as JSON, by name. The first entry for a name counts.
 * @param masters the broker groups at the NameServer, while more may be about to register; else null
 * @returns null for a topic that waits for one of its writers
 */
function* encode(
  topics: RocketMqRegistration['topics'],
  masters: readonly string[] | null,
): Steps<Map<string, string | null>> {
  const members = new Map<string, string | null>();
  for (const { writers = [], ...topic } of topics) {
    const waits = writers.length > 0 && masters?.some((one) => writers.includes(one)) === false;
    if (!members.has(topic.name)) members.set(topic.name, waits ? null : memberOf(topic));
    yield;
  }
  return members;
}

/** By default, the topic has no queues and no permissions. */
function memberOf(topic: Pick<RouteTopic, 'name'> & Partial<RouteTopic>): string {
  const { name: topicName, readQueues = 0, writeQueues = 0, permission: perm = 0 } = topic;
  const config = { topicName, readQueueNums: readQueues, writeQueueNums: writeQueues, perm };
  return `${JSON.stringify(topicName)}:${JSON.stringify(config)}`;
}

/** @throws MqError BAD_REQUEST */
function decodeBrokerList(response: Frame): BrokerList {
  const invalid = (problem: string): MqError =>
    new MqError('BAD_REQUEST', `its list of brokers is invalid: ${problem}`);
  if (response.body.length > BROKER_LIST_BYTES_MAX)
    throw invalid(`it has ${response.body.length} bytes; the limit is ${BROKER_LIST_BYTES_MAX}`);
  let json: unknown;
  try {
    json = parseJsonBody(response);
  } catch {
    throw invalid('it is not JSON');
  }
  return checked(json, BROKER_LIST, invalid);
}
