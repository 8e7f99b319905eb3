/*
 * The replicated state of lite topics and their subscriptions. A lite topic is a lightweight
 * sub-topic whose messages share one queue of a parent topic of type LITE.
 *
 * Invariants: a lite topic stays in one queue, and its id is never reused. The rows change only
 * during apply.
 *
 * Callers: the state machine and state/commands/lite.ts; leader/lite and leader/receive read it.
 */

import { Listeners, type GroupMs } from '@raftmq/base';
import { type DroppedRows } from '@raftmq/broker-store/schema';
import { fifoQueueId } from '@raftmq/protocol';
import { LiteHashCache } from './lite-hash-cache.js';
import { LITE_QUEUE_ID_MIN } from './lite-queue-ids.js';
import { LiteClientRow, LiteParentRow, LiteTopicRow } from './lite-rows.js';

/** The total numbers of lite topics and subscribed clients. */
export interface LiteStats {
  readonly topics: number;
  readonly clients: number;
}

/** The callbacks through which a table reports its row changes to `Tables`. */
export interface RowTracker {
  changed(row: { readonly key: string; changed: boolean; encode(): Buffer }): void;
  dropped(row: { readonly key: string }): void;
  /** Reports that the client may have new messages. */
  touched(row: LiteClientRow): void;
}

/**
 * The lite topics in which a wildcard group may have messages. Like `LiteClientRow.ready` it is not
 * replicated. It exists from the group's first receive call at this replica.
 */
export interface WildcardReader {
  readonly group: string;
  readonly ready: Set<number>;
  /** The lite topics that are older than this reader and not yet in `ready`; null after the last. */
  unseen: Iterator<number> | null;
}

/** The lite topics and subscribers of one topic of type LITE. */
interface LiteParent {
  readonly row: LiteParentRow;
  readonly byName: Map<string, LiteTopicRow>;
  readonly byId: Map<number, LiteTopicRow>;
  /** Clients by group and client id. */
  readonly clients: Map<string, LiteClientRow>;
  wildcards: readonly WildcardReader[];
  /** See {@link LiteTable.subscriptionCount}. */
  subscriptions: number;
}

/** All lite topics and their subscribers. */
export class LiteTable {
  /** Called during apply, on every replica, when a client loses an exclusive subscription. */
  readonly onEvicted = new Listeners<[clientId: string, lite: LiteTopicRow, atMs: GroupMs]>();
  /** Called during apply, when a parent topic has lost lite topics or subscriptions. */
  readonly onShrunk = new Listeners<[topic: string]>();
  /** {@link count} and {@link subscriptionCount} of all parent topics together. */
  readonly totals = { topics: 0, subscriptions: 0 };
  /** Not replicated: the leader fills it as it reads lite topics. */
  readonly hashes: LiteHashCache;
  readonly #tracker: RowTracker;
  readonly #parents = new Map<string, LiteParent>();
  /** The subscriptions of a client in all topics and groups. */
  readonly #ofClient = new Map<string, readonly LiteClientRow[]>();

  constructor(tracker: RowTracker, hashes = new LiteHashCache()) {
    this.hashes = hashes;
    this.#tracker = tracker;
  }

  /** For metrics. */
  stats(): LiteStats {
    let topics = 0;
    let clients = 0;
    for (const parent of this.#parents.values()) {
      topics += parent.byId.size;
      clients += parent.clients.size;
    }
    return { topics, clients };
  }

  /** The number of lite topics in a parent topic. */
  count(topic: string): number {
    return this.#parents.get(topic)?.byName.size ?? 0;
  }

  /** The number of subscriptions in a parent topic, plus one for each client. */
  subscriptionCount(topic: string): number {
    return this.#parents.get(topic)?.subscriptions ?? 0;
  }

  byName(topic: string, name: string): LiteTopicRow | undefined {
    return this.#parents.get(topic)?.byName.get(name);
  }

  byId(topic: string, id: number): LiteTopicRow | undefined {
    return this.#parents.get(topic)?.byId.get(id);
  }

  client(topic: string, group: string, clientId: string): LiteClientRow | undefined {
    return this.#parents.get(topic)?.clients.get(`${group}/${clientId}`);
  }

  /** The ids of all clients that have subscriptions. */
  clientIds(): Iterable<string> {
    return this.#ofClient.keys();
  }

  /** The subscribed clients of a parent topic, in all consumer groups. */
  clientsOf(topic: string): Iterable<LiteClientRow> {
    return this.#parents.get(topic)?.clients.values() ?? [];
  }

  subscriptionsOf(clientId: string): readonly LiteClientRow[] {
    return this.#ofClient.get(clientId) ?? [];
  }

  /** The topics that have, or had, lite topics or subscribers. */
  parents(): Iterable<string> {
    return this.#parents.keys();
  }

  *topics(): Iterable<LiteTopicRow> {
    for (const parent of this.#parents.values()) yield* parent.byId.values();
  }

  topicsOf(topic: string): Iterable<LiteTopicRow> {
    return this.#parents.get(topic)?.byId.values() ?? [];
  }

  subscribed(topic: string, id: number): boolean {
    return (this.byId(topic, id)?.subscribers.length ?? 0) > 0;
  }

  /** The clients of one consumer group that subscribe to a lite topic. */
  subscribers(queue: {
    readonly topic: string;
    readonly group: string;
    readonly queueId: number;
  }): readonly LiteClientRow[] {
    const all = this.byId(queue.topic, queue.queueId)?.subscribers ?? [];
    return all.filter(({ group }) => group === queue.group);
  }

  /** Returns the lite topic, creating it if necessary. */
  open(topic: string, queues: number, name: string, nowMs: GroupMs): LiteTopicRow {
    const parent = this.#open(topic);
    const known = parent.byName.get(name);
    if (known !== undefined) return known;
    const id = parent.row.nextId++;
    this.#tracker.changed(parent.row);
    const row = new LiteTopicRow(topic, id, fifoQueueId(name, queues), name, nowMs);
    parent.byName.set(name, row);
    parent.byId.set(id, row);
    this.totals.topics++;
    this.#tracker.changed(row);
    return row;
  }

  /** A message of a lite topic was stored. */
  append(lite: LiteTopicRow, offset: number, nowMs: GroupMs): void {
    lite.append(offset, nowMs);
    this.#tracker.changed(lite);
    this.markReady(lite);
  }

  /** Has the readers of a lite topic look at it again. */
  markReady(lite: LiteTopicRow): void {
    const { subscribers } = lite;
    for (let i = 0; i < subscribers.length; i++) {
      subscribers[i]!.ready.add(lite.id);
      this.#tracker.touched(subscribers[i]!);
    }
    // The arrival in the parent topic wakes the polls of wildcard groups.
    const { wildcards } = this.#parents.get(lite.topic)!;
    for (let i = 0; i < wildcards.length; i++) wildcards[i]!.ready.add(lite.id);
  }

  /** Returns the reader, creating it if necessary; undefined while there is no lite topic. */
  wildcard(topic: string, group: string): WildcardReader | undefined {
    const parent = this.#parents.get(topic);
    let reader = parent?.wildcards.find((one) => one.group === group);
    if (parent === undefined || reader !== undefined) return reader;
    reader = { group, ready: new Set(), unseen: parent.byId.keys() };
    parent.wildcards = [...parent.wildcards, reader];
    return reader;
  }

  dropWildcard(group: string): void {
    for (const parent of this.#parents.values())
      parent.wildcards = parent.wildcards.filter((one) => one.group !== group);
  }

  /** Replaces a client's subscriptions. */
  subscribe(
    topic: string,
    group: string,
    clientId: string,
    ids: ReadonlySet<number>,
  ): LiteClientRow {
    const parent = this.#open(topic);
    let client = this.client(topic, group, clientId);
    if (client === undefined) {
      client = new LiteClientRow(topic, group, clientId);
      this.#addClient(parent, client);
    }
    this.#countSubscriptions(parent, ids.size - client.ids.size);
    for (const id of client.ids) if (!ids.has(id)) leave(parent, client, id);
    for (const id of ids) if (!client.ids.has(id)) join(parent, client, id);
    this.#tracker.changed(client);
    return client;
  }

  /** Ends one subscription, because another client of the group has it exclusively. */
  evict(client: LiteClientRow, lite: LiteTopicRow, nowMs: GroupMs): void {
    this.#countSubscriptions(this.#parents.get(lite.topic)!, -1);
    leave(this.#parents.get(lite.topic)!, client, lite.id);
    this.#tracker.changed(client);
    this.onEvicted.emit(client.clientId, lite, nowMs);
  }

  /** Removes a client and its subscriptions. */
  dropClient(topic: string, group: string, clientId: string): void {
    const parent = this.#parents.get(topic);
    const client = parent?.clients.get(`${group}/${clientId}`);
    if (parent === undefined || client === undefined) return;
    this.#countSubscriptions(parent, -1 - client.ids.size);
    for (const id of [...client.ids]) leave(parent, client, id);
    parent.clients.delete(`${group}/${clientId}`);
    this.#clientDropped(client);
  }

  /** Removes a lite topic, which must have no subscribers. */
  dropTopic(lite: LiteTopicRow): void {
    const parent = this.#parents.get(lite.topic);
    parent?.byName.delete(lite.name);
    if (parent?.byId.delete(lite.id) === true) this.totals.topics--;
    this.onShrunk.emit(lite.topic);
    for (const { ready } of parent?.wildcards ?? []) ready.delete(lite.id);
    this.#tracker.dropped(lite);
  }

  /**
   * Removes all lite topics and subscriptions of a deleted parent topic.
   * @returns the lite topics, which are not reported to the tracker
   */
  dropParent(topic: string): DroppedRows {
    const parent = this.#parents.get(topic);
    if (parent === undefined) return { count: 0, keys: [] };
    this.#parents.delete(topic);
    this.totals.topics -= parent.byId.size;
    this.totals.subscriptions -= parent.subscriptions;
    this.onShrunk.emit(topic);
    this.hashes.dropTopic(topic);
    this.#tracker.dropped(parent.row);
    for (const client of parent.clients.values()) this.#clientDropped(client);
    return { count: parent.byId.size, keys: keysOf(parent) };
  }

  /** Removes the subscriptions of a deleted consumer group. */
  dropGroup(group: string): void {
    this.dropWildcard(group);
    for (const [topic, parent] of this.#parents) {
      for (const client of [...parent.clients.values()]) {
        if (client.group === group) this.dropClient(topic, group, client.clientId);
      }
    }
  }

  *rows(): Iterable<{ readonly key: string; encode(): Buffer }> {
    for (const parent of this.#parents.values()) {
      yield parent.row;
      yield* parent.byId.values();
      yield* parent.clients.values();
    }
  }

  loadParent(key: string, row: Buffer): void {
    const saved = LiteParentRow.decode(key, row);
    this.#parent(saved.topic).row.nextId = saved.nextId;
  }

  loadTopic(key: string, row: Buffer): void {
    const lite = LiteTopicRow.decode(key, row);
    const parent = this.#parent(lite.topic);
    parent.byName.set(lite.name, lite);
    parent.byId.set(lite.id, lite);
    this.totals.topics++;
  }

  /** Call it after the lite topics are loaded. */
  loadClient(key: string, row: Buffer): void {
    const client = LiteClientRow.decode(key, row);
    const parent = this.#parent(client.topic);
    this.#addClient(parent, client);
    for (const id of client.ids) addSubscriber(parent, client, id);
  }

  #countSubscriptions(parent: LiteParent, change: number): void {
    parent.subscriptions += change;
    this.totals.subscriptions += change;
    if (change < 0) this.onShrunk.emit(parent.row.topic);
  }

  #addClient(parent: LiteParent, client: LiteClientRow): void {
    this.#countSubscriptions(parent, 1 + client.ids.size);
    const { group, clientId } = client;
    parent.clients.set(`${group}/${clientId}`, client);
    this.#ofClient.set(clientId, this.#ofClient.get(clientId)?.concat(client) ?? client.singleton);
  }

  #clientDropped(client: LiteClientRow): void {
    const others = this.subscriptionsOf(client.clientId).filter((other) => other !== client);
    if (others.length > 0) this.#ofClient.set(client.clientId, others);
    else this.#ofClient.delete(client.clientId);
    this.#tracker.dropped(client);
  }

  /** Returns the parent. Its row is saved from first use on, even if it has no lite topics. */
  #open(topic: string): LiteParent {
    const isNew = !this.#parents.has(topic);
    const parent = this.#parent(topic);
    if (isNew) this.#tracker.changed(parent.row);
    return parent;
  }

  #parent(topic: string): LiteParent {
    let parent = this.#parents.get(topic);
    if (parent === undefined) {
      parent = {
        row: new LiteParentRow(topic, LITE_QUEUE_ID_MIN),
        byName: new Map(),
        byId: new Map(),
        clients: new Map(),
        wildcards: [],
        subscriptions: 0,
      };
      this.#parents.set(topic, parent);
    }
    return parent;
  }
}

function* keysOf({ byId }: LiteParent): Iterable<string> {
  for (const { key } of byId.values()) yield key;
}

function leave(parent: LiteParent, client: LiteClientRow, id: number): void {
  client.ids.delete(id);
  client.ready.delete(id);
  const lite = parent.byId.get(id);
  if (lite === undefined) return;
  const others = lite.subscribers.filter((subscriber) => subscriber !== client);
  lite.subscribers = others.length === 1 ? others[0]!.singleton : others;
}

function join(parent: LiteParent, client: LiteClientRow, id: number): void {
  client.ids.add(id);
  addSubscriber(parent, client, id);
}

function addSubscriber(parent: LiteParent, client: LiteClientRow, id: number): void {
  const lite = parent.byId.get(id);
  if (lite === undefined) return;
  lite.subscribers =
    lite.subscribers.length === 0 ? client.singleton : [...lite.subscribers, client];
  // An empty lite topic becomes ready when its first message arrives.
  if (lite.messages > 0) client.ready.add(id);
}
