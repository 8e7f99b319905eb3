import { type Prng } from '@raftmq/base';
import {
  decodeStoredMessage,
  requestCode,
  responseCode,
  retryTopic,
  followerBrokerId,
} from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { type GrantedLock } from '../../model/lock-ledger.js';
import { sqlOf, type SimGroup } from './broker-scenario.js';
import { noteRead } from './changing-subscriptions.js';
import { visibleIndex, type ClientTools } from './clients.js';
import { type PulledMessage, type RemotingListener } from './remoting-listener.js';
import { RemotingSession, requestOf } from './remoting-session.js';
import { ServerSideMember } from './server-side-member.js';

interface Queue {
  readonly topic: string;
  readonly queueId: number;
}

/** A queue that the consumer owns: the Java client's `ProcessQueue` and `PullRequest`. */
interface OwnedQueue extends Queue {
  /** The offsets of the messages that were pulled and are not done. */
  readonly cached: Set<number>;
  /** The cached messages that no thread has taken yet. */
  readonly waiting: PulledMessage[];
  nextOffset: number;
  /** The offset after the last message that was cached. */
  endOffset: number;
  dropped: boolean;
  /** Where the next pull goes; 0 is the master. */
  brokerId: number;
  lockedUntilMs: number;
  /** The number of threads that run the listener. */
  threads: number;
}

const THREADS_PER_QUEUE = 3;
const pullFlag = { COMMITS: 1, WAITS: 2 } as const;

/**
 * One run of a remoting consumer, modeled on the Java client's `DefaultMQPushConsumer`. It divides
 * the queues with the other members, pulls from offsets that it keeps itself, and commits them
 * periodically, however stale they are. All durations are the Java client's, in scaled seconds.
 */
export class RemotingPushConsumer {
  readonly session: RemotingSession;
  readonly #tools: ClientTools;
  readonly #random: Prng;
  readonly #group: SimGroup;
  readonly #listener: RemotingListener;
  /** Null with client rebalancing. */
  readonly #serverSide: ServerSideMember | null;
  readonly #orderly: boolean;
  readonly #secondMs: number;
  readonly #topics: readonly string[];
  readonly #owned = new Map<string, OwnedQueue>();
  /** The client's offset store. A frozen offset ignores the listener's progress. */
  readonly #offsets = new Map<string, Queue & { offset: number; frozen: boolean }>();
  /** The last lock on each queue. */
  readonly #locks = new Map<string, GrantedLock>();
  #rebalance: 'idle' | 'running' | 'again' = 'idle';
  #resets = 0;

  constructor(clientId: string, tools: ClientTools, group: SimGroup, listener: RemotingListener) {
    this.#tools = tools;
    this.#random = tools.random.fork(clientId);
    this.#group = group;
    this.#listener = listener;
    this.#orderly = group.remoting!.orderly;
    this.#secondMs = tools.scenario.remoting!.secondMs;
    const modes = this.#random.fork('modes');
    this.#serverSide = modes.withProbability(group.remoting!.serverSideFraction ?? 0)
      ? new ServerSideMember(tools, modes, group, listener)
      : null;
    this.#topics = [group.topic, retryTopic(group.config.name)].concat(
      this.#serverSide?.popRetryTopic ?? [],
    );
    const consumer = {
      groupName: group.config.name,
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      // With CONSUME_FROM_LAST_OFFSET, the client itself may skip messages.
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      subscriptionDataSet: this.#topics.map((topic) => this.#subscription(topic)),
    };
    this.session = new RemotingSession(clientId, tools, {
      topics: [group.topic],
      heartbeat: { consumerDataSet: [consumer] },
      runningInfo: {
        subscriptionSet: consumer.subscriptionDataSet,
        properties: this.#serverSide?.properties,
      },
      onRequest: (request) => {
        if (request.code === requestCode.NOTIFY_CONSUMER_IDS_CHANGED) this.#rebalanceNow();
        if (request.code === requestCode.RESET_CONSUMER_CLIENT_OFFSET)
          this.session.spawn(() => this.#reset(request));
      },
    });
    this.#rebalance = 'running';
    this.session.spawn(async () => {
      await this.session.start();
      this.session.every(20 * this.#secondMs, () => this.#rebalanceNow());
      this.session.every(5 * this.#secondMs, () => this.#commitAll());
      if (this.#orderly) this.session.every(20 * this.#secondMs, () => this.#renewLocks());
      this.#rebalance = 'idle';
      this.#rebalanceNow();
    });
  }

  /** Commits, unlocks and unregisters, as `shutdown()` does, and exits. */
  shutDown(): void {
    this.#commitAll();
    const idle = [...this.#owned.values()].filter(({ threads }) => threads === 0);
    if (this.#orderly) void this.session.request(this.#lockRequest('UNLOCK_BATCH_MQ', idle));
    const fields = { clientID: this.session.clientId, consumerGroup: this.#group.config.name };
    for (const node of this.#tools.nodes)
      void this.session.request(requestOf('UNREGISTER_CLIENT', fields), { node });
    this.session.close();
  }

  #subscription(topic: string): {
    topic: string;
    expressionType: string;
    subString: string;
    subVersion: number;
  } {
    const { tags, filter } = this.#group;
    const all = { topic, expressionType: 'TAG', subString: '*', subVersion: 1 };
    if (topic !== this.#group.topic) return all;
    if (filter.sql !== null) return { ...all, expressionType: 'SQL92', subString: sqlOf(tags) };
    return { ...all, subString: tags?.join(' || ') ?? '*' };
  }

  #rebalanceNow(): void {
    const wasIdle = this.#rebalance === 'idle';
    this.#rebalance = 'again';
    if (!wasIdle) return;
    this.session.spawn(async () => {
      while (this.#rebalance === 'again') {
        this.#rebalance = 'running';
        for (const topic of this.#topics) if (this.#resets === 0) await this.#rebalanceTopic(topic);
      }
      this.#rebalance = 'idle';
    });
  }

  async #rebalanceTopic(topic: string): Promise<void> {
    const { session } = this;
    const consumerGroup = this.#group.config.name;
    if (this.#serverSide !== null) {
      const assigned = await this.#serverSide.assign(session, topic);
      return assigned === null ? undefined : this.#own(topic, assigned);
    }
    const response = await session.request(
      requestOf('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup }),
    );
    if (response?.code !== responseCode.SUCCESS) return;
    const { consumerIdList } = JSON.parse(response.body.toString()) as { consumerIdList: string[] };
    const member = consumerIdList.sort().indexOf(session.clientId);
    const allocated = evenAllocation(session.queues(topic, 'read'), consumerIdList.length, member);
    await this.#own(topic, allocated);
  }

  async #own(topic: string, allocated: readonly number[]): Promise<void> {
    for (const queue of [...this.#owned.values()])
      if (queue.topic === topic && (queue.dropped || !allocated.includes(queue.queueId)))
        this.#release(queue);
    for (const queueId of allocated)
      if (!this.#owned.has(keyOf({ topic, queueId }))) await this.#acquire({ topic, queueId });
  }

  async #acquire(name: Queue): Promise<void> {
    if (this.#orderly && (await this.#lock([name]))?.has(keyOf(name)) !== true) return;
    const lockedUntilMs = this.#lockEndMs();
    this.#offsets.delete(keyOf(name));
    const response = await this.session.request(
      requestOf('QUERY_CONSUMER_OFFSET', this.#fields(name)),
    );
    let offset = 0;
    if (response?.code === responseCode.SUCCESS) {
      offset = Number(response.fields['offset']);
      this.#offsets.set(keyOf(name), { ...name, offset, frozen: false });
    } else if (response?.code !== responseCode.QUERY_NOT_FOUND) return;
    const queue: OwnedQueue = {
      ...name,
      cached: new Set(),
      waiting: [],
      nextOffset: offset,
      endOffset: offset,
      brokerId: 0,
      dropped: false,
      lockedUntilMs,
      threads: 0,
    };
    this.#owned.set(keyOf(name), queue);
    this.session.spawn(async () => {
      while (!queue.dropped) await this.#pull(queue);
    });
  }

  /** Gives up a queue. An orderly consumer whose listener is busy tries at the next rebalance. */
  #release(queue: OwnedQueue): void {
    const key = keyOf(queue);
    queue.dropped = true;
    if (this.#owned.get(key) !== queue) return;
    this.#commit(key);
    this.#offsets.delete(key);
    if (this.#orderly && queue.threads > 0) return;
    this.#owned.delete(key);
    if (this.#orderly) void this.session.request(this.#lockRequest('UNLOCK_BATCH_MQ', [queue]));
  }

  async #pull(queue: OwnedQueue): Promise<void> {
    const { scenario, nodes, watch } = this.#tools;
    const isFull = queue.cached.size > scenario.remoting!.cachedMessagesMax;
    if (isFull || this.#resets > 0 || !this.#mayConsume(queue))
      return this.session.sleep(this.#secondMs);
    const commitOffset = this.#offsets.get(keyOf(queue))?.offset ?? 0;
    const waitMs = Math.round(15 * this.#secondMs);
    const { expressionType, subVersion } = this.#subscription(queue.topic);
    // The client pulls from the suggested broker, and commits with a pull only at the master.
    const node = nodes.find(({ id }) => followerBrokerId(id, false) === queue.brokerId);
    const commits = commitOffset > 0 && node === undefined;
    const request = requestOf('PULL_MESSAGE', {
      ...this.#fields(queue),
      queueOffset: queue.nextOffset,
      commitOffset,
      maxMsgNums: scenario.receiveBatchMax * 2,
      sysFlag: pullFlag.WAITS | (commits ? pullFlag.COMMITS : 0),
      suspendTimeoutMillis: waitMs,
      expressionType,
      subVersion,
    });
    const sinceIndex = visibleIndex(nodes, watch, scenario.cluster.pair !== undefined);
    const response = await this.session.request(request, node ? { waitMs, node } : { waitMs });
    queue.brokerId = Number(response?.fields['suggestWhichBrokerId'] ?? 0);
    const nextOffset = Number(response?.fields['nextBeginOffset']);
    if (nextOffset >= 0) noteRead(this.#tools, this.#group, this.session.clientId);
    if (this.#group.isNarrowed)
      watch.oracle.lanes.narrowed.responded(this.#group.config.name, watch.oracle.lastIndex);
    switch (response?.code) {
      case responseCode.SUCCESS:
        queue.nextOffset = nextOffset;
        return this.#cache(queue, response.body, sinceIndex);
      case responseCode.PULL_NOT_FOUND:
      case responseCode.PULL_RETRY_IMMEDIATELY:
        queue.nextOffset = nextOffset;
        if (queue.cached.size === 0) this.#advance(queue, nextOffset);
        return;
      case responseCode.PULL_OFFSET_MOVED:
        this.#offsets.set(keyOf(queue), { ...queue, offset: nextOffset, frozen: true });
        this.#commit(keyOf(queue));
        this.#release(this.#owned.get(keyOf(queue)) ?? queue);
        queue.dropped = true;
        return this.#rebalanceNow();
      default:
        // The Java client waits 3 s, but a stalled process may return much later.
        return this.session.sleep(this.#random.pick([3, 3, 15]) * this.#secondMs);
    }
  }

  #cache(queue: OwnedQueue, body: Buffer, sinceIndex: number): void {
    const { config, topic, tags, filter, deployment } = this.#group;
    // A retry that no member selects any more goes to any member, which reads that topic with `*`.
    const checksTags = filter.sql === null && (queue.topic === topic || deployment === undefined);
    for (let at = 0; at < body.length; at += body.readUInt32BE(at)) {
      const record = body.subarray(at, at + body.readUInt32BE(at));
      const stored = decodeStoredMessage(record);
      // The client filters by tag again.
      if (checksTags && tags?.includes(stored.tag ?? '') === false) continue;
      const logged = this.#tools.watch.pulledByRemoting(config.name, record, sinceIndex);
      queue.cached.add(stored.queueOffset);
      queue.endOffset = stored.queueOffset + 1;
      queue.waiting.push({ stored, logged, retries: stored.reconsumeTimes });
    }
    const threadsMax = this.#orderly ? 1 : THREADS_PER_QUEUE;
    while (queue.threads < threadsMax && queue.waiting.length > 0 && !queue.dropped)
      this.session.spawn(() => this.#consume(queue));
  }

  /** One thread of the listener. It retries a message locally until the message is done. */
  async #consume(queue: OwnedQueue): Promise<void> {
    queue.threads++;
    for (let message = queue.waiting.shift(); message !== undefined && !queue.dropped;) {
      const lock = this.#locks.get(keyOf(queue)) ?? null;
      if (this.#mayConsume(queue) && (await this.#listener.consume(this.session, message, lock))) {
        queue.cached.delete(message.stored.queueOffset);
        if (!queue.dropped) this.#advance(queue, Math.min(queue.endOffset, ...queue.cached));
        message = queue.waiting.shift();
      } else await this.session.sleep((this.#orderly ? 1 : 5) * this.#secondMs);
    }
    queue.threads--;
  }

  #advance(queue: Queue, offset: number): void {
    const known = this.#offsets.get(keyOf(queue));
    if (known === undefined) this.#offsets.set(keyOf(queue), { ...queue, offset, frozen: false });
    else if (!known.frozen) known.offset = Math.max(known.offset, offset);
  }

  #commit(key: string): void {
    const known = this.#offsets.get(key);
    if (known === undefined) return;
    const bname = this.#tools.brokerGroup;
    const fields = { ...this.#fields(known), bname, commitOffset: known.offset };
    // Other kinds of consumers wait for the response.
    const options = this.#random.withProbability(0.2) ? {} : ({ oneWay: true } as const);
    void this.session.request(requestOf('UPDATE_CONSUMER_OFFSET', fields), options);
  }

  #commitAll(): void {
    for (const key of [...this.#offsets.keys()]) {
      if (this.#owned.has(key)) this.#commit(key);
      else this.#offsets.delete(key);
    }
  }

  /** Handles a reset request: drops the queues, waits, and commits the offsets of the request. */
  async #reset({ fields, body }: Frame): Promise<void> {
    const offsets = new Map<string, number>();
    for (const [, queueId, offset] of body.toString().matchAll(/"queueId":(\d+)[^}]*}[:,](\d+)/g))
      offsets.set(keyOf({ topic: fields['topic']!, queueId: Number(queueId) }), Number(offset));
    const named = (): OwnedQueue[] =>
      [...this.#owned.values()].filter((queue) => offsets.has(keyOf(queue)));
    this.#resets++;
    for (const queue of named()) queue.dropped = true;
    await this.session.sleep(10 * this.#secondMs);
    for (const queue of named()) {
      this.#offsets.set(keyOf(queue), {
        ...queue,
        offset: offsets.get(keyOf(queue))!,
        frozen: false,
      });
      this.#release(queue);
    }
    this.#resets--;
    this.#rebalanceNow();
  }

  #mayConsume({ lockedUntilMs }: OwnedQueue): boolean {
    return !this.#orderly || this.#tools.world.nowMs < lockedUntilMs;
  }

  #lockEndMs(): number {
    return this.#tools.world.nowMs + 30 * this.#secondMs;
  }

  async #renewLocks(): Promise<void> {
    const queues = [...this.#owned.values()];
    const locked = queues.length === 0 ? null : await this.#lock(queues);
    if (locked === null) return;
    for (const queue of queues)
      queue.lockedUntilMs = locked.has(keyOf(queue)) ? this.#lockEndMs() : 0;
  }

  /** @returns the keys of the queues that are locked; null if the request failed */
  async #lock(queues: readonly Queue[]): Promise<ReadonlySet<string> | null> {
    const { session } = this;
    const { world, watch } = this.#tools;
    // The clocks of the brokers are off by up to 1%.
    const expiresAtMs = world.nowMs + 59 * this.#secondMs;
    const { epoch } = watch.listeners.locks;
    const response = await session.request(this.#lockRequest('LOCK_BATCH_MQ', queues));
    if (response?.code !== responseCode.SUCCESS) return null;
    const { lockOKMQSet } = JSON.parse(response.body.toString()) as { lockOKMQSet: Queue[] };
    const keys = new Set(lockOKMQSet.map(keyOf));
    for (const key of keys)
      this.#locks.set(key, {
        queue: `${this.#group.config.name} ${key}`,
        clientId: session.clientId,
        epoch,
        isValid: () => world.nowMs < expiresAtMs && !session.isClosed,
      });
    return keys;
  }

  #lockRequest(name: 'LOCK_BATCH_MQ' | 'UNLOCK_BATCH_MQ', queues: readonly Queue[]): FrameContent {
    const { brokerGroup: brokerName } = this.#tools;
    const mqSet = queues.map(({ topic, queueId }) => ({ brokerName, topic, queueId }));
    const body = { consumerGroup: this.#group.config.name, clientId: this.session.clientId, mqSet };
    return requestOf(name, {}, Buffer.from(JSON.stringify(body)));
  }

  #fields({
    topic,
    queueId,
  }: Queue): Queue & { consumerGroup: string } & Record<string, string | number> {
    return { consumerGroup: this.#group.config.name, topic, queueId };
  }
}

function keyOf({ topic, queueId }: Queue): string {
  return `${topic}/${queueId}`;
}

/** The queue ids of one member under the default allocation strategy; none if `member` is -1. */
function evenAllocation(queues: number, members: number, member: number): number[] {
  if (member < 0) return [];
  const each = Math.floor(queues / members);
  const extra = queues % members;
  const first = member * each + Math.min(member, extra);
  return Array.from({ length: each + (member < extra ? 1 : 0) }, (_, i) => first + i);
}
