import { MqError, type GroupMs } from '@raftmq/base';
import { newDelivery } from '../deliveries/rows.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';

/** A group that is new to the lite topic begins at its first message. */
export const LITE_START_BEGINNING = 0;
/** A group that is new to the lite topic begins after its newest message. */
export const LITE_START_END = 1;
/** Added to an explicit start offset in the parent queue. */
export const LITE_START_OFFSET = 2;

/** Changes a client's subscriptions to lite topics. */
export interface LiteSubscribe {
  readonly kind: 'lite-subscribe';
  readonly topic: string;
  readonly group: string;
  readonly clientId: string;
  readonly change: 'add' | 'remove' | 'replace';
  readonly names: readonly string[];
  /** One `LITE_START_*` value per name, or empty. */
  readonly starts: readonly number[];
  /** `starts` also move the group's offsets in the lite topics that are new to this client. */
  readonly resets?: true;
  /**
   * A lite topic has one subscriber in the group: `add` takes it from the others, and `replace`,
   * with which clients renew their subscriptions, leaves it to them.
   */
  readonly exclusive?: true;
  /** Lite topics that one client may have. */
  readonly subscriptionsMax: number;
  /** Lite topics that the parent may have. */
  readonly maxLiteTopics: number;
}

/** Removes the subscriptions of disconnected clients. */
export interface LiteForget {
  readonly kind: 'lite-forget';
  readonly topic: string;
  readonly clients: readonly { readonly group: string; readonly clientId: string }[];
}

/** Deletes idle lite topics that have no subscriber. */
export interface LiteExpire {
  readonly kind: 'lite-expire';
  readonly topic: string;
  readonly ids: readonly number[];
  /** Only lite topics whose newest message is older than this time are deleted. */
  readonly beforeMs: GroupMs;
}

const changes = ['add', 'remove', 'replace'] as const;
/** The bits of the byte that holds the change. */
const changeBits = { CHANGE: 3, RESETS: 4, EXCLUSIVE: 8, ALL: 15 } as const;

export const liteSubscribeKind: CommandKind<LiteSubscribe> = {
  number: 60,
  write: (writer, command) => {
    writer.text(command.topic);
    writer.text(command.group);
    writer.text(command.clientId);
    writer.byte(
      changes.indexOf(command.change) |
        (command.resets ? changeBits.RESETS : 0) |
        (command.exclusive ? changeBits.EXCLUSIVE : 0),
    );
    writer.varint(command.subscriptionsMax);
    writer.varint(command.maxLiteTopics);
    writer.varint(command.names.length);
    for (const name of command.names) writer.text(name);
    writer.varint(command.starts.length);
    for (const start of command.starts) writer.varint(start);
  },
  read: (reader) => {
    const topic = reader.text();
    const group = reader.text();
    const clientId = reader.text();
    const bits = reader.byte();
    if (bits > changeBits.ALL) reader.fail(`has flags ${bits}`);
    const change = changes[bits & changeBits.CHANGE] ?? reader.fail('has an unknown change');
    const subscriptionsMax = reader.varint();
    const maxLiteTopics = reader.varint();
    const names: string[] = [];
    for (let left = reader.count(1); left > 0; left--) names.push(reader.text());
    const starts: number[] = [];
    for (let left = reader.count(1); left > 0; left--) starts.push(reader.varint());
    return {
      kind: 'lite-subscribe',
      topic,
      group,
      clientId,
      change,
      names,
      starts,
      ...((bits & changeBits.RESETS) !== 0 && { resets: true }),
      ...((bits & changeBits.EXCLUSIVE) !== 0 && { exclusive: true }),
      subscriptionsMax,
      maxLiteTopics,
    };
  },
  apply: subscribe,
};

export const liteForgetKind: CommandKind<LiteForget> = {
  number: 61,
  write: (writer, command) => {
    writer.text(command.topic);
    writer.varint(command.clients.length);
    for (const { group, clientId } of command.clients) {
      writer.text(group);
      writer.text(clientId);
    }
  },
  read: (reader) => {
    const topic = reader.text();
    const clients: { group: string; clientId: string }[] = [];
    for (let left = reader.count(2); left > 0; left--) {
      clients.push({ group: reader.text(), clientId: reader.text() });
    }
    return { kind: 'lite-forget', topic, clients };
  },
  apply: ({ tables }, command) => {
    for (const { group, clientId } of command.clients) {
      tables.lite.dropClient(command.topic, group, clientId);
    }
    return null;
  },
};

export const liteExpireKind: CommandKind<LiteExpire> = {
  number: 62,
  write: (writer, command) => {
    writer.text(command.topic);
    writer.varint(command.beforeMs);
    writer.varint(command.ids.length);
    for (const id of command.ids) writer.varint(id);
  },
  read: (reader) => {
    const topic = reader.text();
    const beforeMs = reader.varint();
    const ids: number[] = [];
    for (let left = reader.count(1); left > 0; left--) ids.push(reader.varint());
    return { kind: 'lite-expire', topic, ids, beforeMs };
  },
  apply: ({ tables }, { topic, ids, beforeMs }) => {
    const readers = tables.readersOf(topic);
    let dropped = 0;
    for (const id of ids) {
      const lite = tables.lite.byId(topic, id);
      if (lite === undefined || lite.lastMs >= beforeMs || tables.lite.subscribed(topic, id)) {
        continue;
      }
      tables.dropDeliveries(readers, topic, id);
      tables.lite.dropTopic(lite);
      dropped++;
    }
    return dropped;
  },
};

function subscribe(context: ApplyContext, command: LiteSubscribe): MqError | null {
  const { tables } = context;
  const topic = tables.topics.get(command.topic);
  if (topic?.config.type !== 'LITE' || !tables.groups.has(command.group)) {
    return new MqError('TOPIC_NOT_FOUND', `topic ${command.topic} of type LITE does not exist`);
  }
  const wanted = wantedNames(context, command);
  if (wanted.size > command.subscriptionsMax) {
    return new MqError(
      'LITE_SUBSCRIPTION_QUOTA_EXCEEDED',
      `the client would subscribe to ${wanted.size} lite topics of ${command.topic}; the limit is ${command.subscriptionsMax} (setting maxLiteSubscriptions)`,
    );
  }
  let missing = 0;
  for (const name of wanted) {
    if (tables.lite.byName(command.topic, name) === undefined) missing++;
  }
  if (tables.lite.count(command.topic) + missing > command.maxLiteTopics) {
    return new MqError(
      'LITE_TOPIC_QUOTA_EXCEEDED',
      `topic ${command.topic} has ${tables.lite.count(command.topic)} lite topics; the limit is ${command.maxLiteTopics} (setting maxLiteTopics)`,
    );
  }
  const ids = new Set<number>();
  for (const name of wanted) {
    ids.add(tables.lite.open(command.topic, topic.config.queues, name, context.nowMs).id);
  }
  if (command.change !== 'remove') setStarts(context, command);
  tables.touched(tables.lite.subscribe(command.topic, command.group, command.clientId, ids));
  if (command.exclusive && command.change !== 'remove') evict(context, command);
  return null;
}

/** Leaves one subscriber of the group in each lite topic that the command names. */
function evict({ tables: { lite }, nowMs }: ApplyContext, command: LiteSubscribe): void {
  const { topic, group, clientId, change } = command;
  for (const name of command.names) {
    const row = lite.byName(topic, name)!;
    const clients = lite.subscribers({ topic, group, queueId: row.id });
    if (clients.length < 2) continue;
    for (const client of clients) {
      const isCaller = client.clientId === clientId;
      if (change === 'add' ? !isCaller : isCaller) lite.evict(client, row, nowMs);
    }
  }
}

function wantedNames(context: ApplyContext, command: LiteSubscribe): Set<string> {
  const { lite } = context.tables;
  if (command.change === 'replace') return new Set(command.names);
  const wanted = new Set<string>();
  for (const id of lite.client(command.topic, command.group, command.clientId)?.ids ?? []) {
    wanted.add(lite.byId(command.topic, id)!.name);
  }
  for (const name of command.names) {
    if (command.change === 'add') wanted.add(name);
    else wanted.delete(name);
  }
  return wanted;
}

/** Sets the requested start offsets. Without `resets`, only where the group has never read. */
function setStarts({ tables, index }: ApplyContext, command: LiteSubscribe): void {
  const client = tables.lite.client(command.topic, command.group, command.clientId);
  const group = tables.groups.get(command.group)!;
  for (let i = 0; i < command.starts.length && i < command.names.length; i++) {
    const start = command.starts[i]!;
    if (start === LITE_START_BEGINNING) continue;
    const lite = tables.lite.byName(command.topic, command.names[i]!)!;
    const isKnown = tables.delivery(command.group, command.topic, lite.id) !== undefined;
    // SDKs send a subscription to several endpoints, so its repetition must not reset again.
    if (isKnown && (!command.resets || client?.ids.has(lite.id) === true)) continue;
    const end = lite.endOffset;
    const offset = start === LITE_START_END ? end : Math.min(start - LITE_START_OFFSET, end);
    const row = tables.openDelivery(group, lite.topic, lite.id);
    row.state = newDelivery(group.config.fifo, offset, isKnown ? index : 0);
    tables.deliveryChanged(row);
    if (isKnown) tables.lite.markReady(lite);
  }
}
