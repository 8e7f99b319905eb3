/*
 * The consumer guarantees with the Java remoting client in all three consume modes. All checks share
 * one cluster with access control, use a namespace, and go through a restart of all brokers together.
 */
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { TOOLS_GROUP, TRACE_TOPIC } from '@raftmq/protocol';
import { remotingJava, SUITE_TIMEOUT_MS, type Running } from '../conformance/remoting/java.js';
import { credentialsOf, startCluster, type Cluster } from '../harness/index.js';
import { pullFields, type Fields } from '../harness/remoting-client.js';
import { describeWith } from '../with-tools.js';

const MODES = ['client', 'PULL', 'POP'] as const;
type Mode = (typeof MODES)[number];
const NAMESPACE = 'shop';
const QUEUES = 2;
/** A client needs up to a minute for a heartbeat and a rebalance, and some checks wait for several. */
const TIMEOUT_MS = 240_000;
const TRAFFIC_PAUSE_MS = 200;
const OLD = { g: Date.now() - 5 * 3_600_000 };

let cluster: Cluster;
let program: Running;
let commands = 0;

const until = <T>(what: string, read: Parameters<typeof waitFor<T>>[0]): Promise<T> =>
  waitFor(read, what, TIMEOUT_MS);

/** Runs a command of `Modes.java`, and returns its result. */
async function java(command: string, options: Fields): Promise<string> {
  const number = commands++;
  const words = Object.entries(options).map(([name, value]) => `${name}=${value}`);
  program.writeLine([number, command, ...words].join(' '));
  const pattern = new RegExp(`^(DONE|FAILED) ${number} `);
  const line = await until(command, () => program.lines.find((one) => pattern.test(one)));
  if (line.startsWith('FAILED')) throw new Error(line);
  return line.replace(pattern, '');
}

/** A topic and a consumer group, which have the same name. */
class Subject {
  readonly mode: Mode;
  readonly name: string;
  readonly fullName: string;
  readonly #sent: string[] = [];
  #members = 0;

  constructor(mode: Mode, name: string, hasNamespace = true) {
    this.mode = mode;
    this.name = `${name}-${mode}`;
    this.fullName = hasNamespace ? `${NAMESPACE}%${this.name}` : this.name;
  }

  /** Creates both, and grants what permissions.md asks for. */
  async create(): Promise<this> {
    await this.createTopic();
    await grant(`Topic:${this.fullName}`, 'Sub');
    await grant(`Group:${this.fullName}`, 'Sub');
    await this.createGroup();
    return this;
  }

  createTopic(): Promise<void> {
    return cluster.createTopic(this.fullName, 'NORMAL', QUEUES);
  }

  async createGroup(more = {}): Promise<void> {
    const config = { name: this.fullName, fifo: false, maxAttempts: 17, ...more };
    await cluster.admin.consumerGroups.createOrUpdate(config);
    if (this.mode === 'POP') await this.switchTo('POP');
  }

  async switchTo(mode: 'PULL' | 'POP'): Promise<void> {
    const body = { topic: this.fullName, consumerGroup: this.fullName, mode };
    await request((client) => client.ok('SET_MESSAGE_REQUEST_MODE', {}, body));
  }

  /** @returns the name of the new member */
  async start(options: Fields = {}): Promise<string> {
    const { name, mode } = this;
    const hasNamespace = name !== this.fullName;
    const number = this.#members++;
    const member = `${name}/${number}`;
    await java('start', {
      member,
      group: name,
      topic: name,
      instance: `${mode}-${number}-${hasNamespace}`,
      clientRebalance: mode === 'client',
      ...(!hasNamespace && { withoutNamespace: true }),
      ...options,
    });
    return member;
  }

  /** Sends to the queues in turn. The tag is the first letter of the body, and the key is the body. */
  async send(bodies: string, header: Fields = {}): Promise<void> {
    for (const body of bodies.split(' ')) {
      const properties = { TAGS: body[0]!, KEYS: body, UNIQ_KEY: `${this.name}-${body}` };
      const more = { e: this.#sent.length % QUEUES, ...header };
      await request((client) => client.send(this.fullName, body, properties, more));
      this.#sent.push(body);
    }
  }

  /** Sends until `during` has ended. */
  async underTraffic(during: () => Promise<void>): Promise<void> {
    let isRunning = true;
    const send = async (): Promise<void> => {
      for (; isRunning; await setTimeout(TRAFFIC_PAUSE_MS))
        await this.send(`t${this.#sent.length}`);
    };
    await Promise.all([send(), during().finally(() => (isRunning = false))]);
  }

  /** The calls of the listeners so far, each compared with what was sent (G2). */
  calls(member = ''): { body: string; retries: number; mode: string }[] {
    const prefix = member === '' ? `GOT ${this.name}/` : `GOT ${member} `;
    return program.lines.flatMap((line) => {
      if (!line.startsWith(prefix)) return [];
      const [, , topic, body = '', retries, mode = '', tag, keys] = line.split(' ');
      if (topic !== this.name || tag !== body[0] || keys !== body) throw new Error(line);
      return { body, retries: Number(retries), mode };
    });
  }

  bodies(member = ''): string[] {
    return this.calls(member).map(({ body }) => body);
  }

  retriesOf(body: string): number[] {
    return this.calls().flatMap((call) => (call.body === body ? call.retries : []));
  }

  /** Waits until each body has arrived after the first `from` calls. */
  async receives(bodies = this.#sent.join(' '), from = 0, member = ''): Promise<void> {
    await until(`${this.name} has received ${bodies.slice(0, 80)}`, () => {
      const received = new Set(this.bodies(member).slice(from));
      return bodies.split(' ').every((body) => received.has(body));
    });
  }

  /** Waits until the group's offsets are at the end of its queues. */
  async isDone(): Promise<void> {
    await until(`${this.name} has no lag`, () =>
      request(async (client) => {
        for (let queueId = 0; queueId < QUEUES; queueId++) {
          const queue = { consumerGroup: this.fullName, topic: this.fullName, queueId };
          const committed = await client.call('QUERY_CONSUMER_OFFSET', queue);
          const end = await client.ok('GET_MAX_OFFSET', queue);
          if ((committed.fields['offset'] ?? '0') !== end.fields['offset']) return false;
        }
        return true;
      }),
    );
  }

  async deadLetters() {
    return (await cluster.admin.deadLetters.page({ consumerGroup: this.fullName })).letters;
  }

  async hasDeadLetters(count: number): Promise<void> {
    const what = `${this.name} has ${count} dead letters`;
    await until(what, async () => (await this.deadLetters()).length >= count);
  }
}

/** Sends as the administrator, and tries again while the brokers restart. */
async function request<T>(
  send: (client: ReturnType<Cluster['remoting']>) => Promise<T>,
): Promise<T> {
  const { result } = await until('a request succeeds', async () => {
    const client = cluster.remoting();
    try {
      return await send(client).then(
        (value) => ({ result: value }),
        () => undefined,
      );
    } finally {
      client.close();
    }
  });
  return result;
}

const stop = (member: string): Promise<string> => java('stop', { member });

let grants: Promise<unknown> = Promise.resolve();
function grant(resource: string, action: string): Promise<unknown> {
  const words = ['acl', 'grant', 'app', '--resource', resource, '--actions', action];
  return (grants = grants.then(() => cluster.run(...words)));
}

/** Resolves when all checks have called it, and all brokers have restarted. */
type Restart = () => Promise<void>;

const CHECKS: Record<string, (mode: Mode, restart: Restart) => Promise<void>> = {
  async 'G1, G11: traffic goes on through a restart, a switch of the mode and the loss of a member'(
    mode,
    restart,
  ) {
    const subject = await new Subject(mode, 'traffic').create();
    let members = [await subject.start(), await subject.start()];
    const consumesBy = (wanted: string): Promise<unknown> => {
      const counts = members.map((member) => subject.calls(member).length);
      return until(`each member of ${subject.name} consumes by ${wanted}`, () =>
        members.every((member, i) =>
          subject
            .calls(member)
            .slice(counts[i])
            .some((call) => call.mode === wanted),
        ),
      );
    };
    const [own, other] = mode === 'POP' ? (['POP', 'PULL'] as const) : (['PULL', 'POP'] as const);
    await subject.underTraffic(async () => {
      await consumesBy(own);
      await restart();
      await until(`${subject.name} has both members again`, async () => {
        const fields = { consumerGroup: subject.fullName };
        const { body } = await request((client) =>
          client.call('GET_CONSUMER_LIST_BY_GROUP', fields),
        );
        return [0, 1].every((number) => body.includes(`${mode}-${number}-`));
      });
      await subject.switchTo(other);
      // Only a new deployment leaves client rebalancing. Meanwhile, the group has both kinds of members.
      for (const old of mode === 'client' ? members : []) {
        await stop(old);
        members = [...members.slice(1), await subject.start({ clientRebalance: false })];
      }
      await consumesBy(other);
      await subject.switchTo(own);
      await consumesBy(own);
      await stop(members.shift()!);
    });
    await subject.send('x1 x2');
    await subject.receives();
    await subject.isDone();
  },

  async 'G11: the next member receives only what was not acknowledged'(mode, restart) {
    const subject = await new Subject(mode, 'progress').create();
    await subject.send('x1 x2 x3');
    const first = await subject.start();
    await subject.receives();
    await subject.isDone();
    await stop(first);
    await subject.send('y1 y2');
    await restart();
    const next = await subject.start();
    await subject.receives();
    await subject.isDone();
    expect(new Set(subject.bodies(next))).toEqual(new Set(['y1', 'y2']));
  },

  async "G12, G13: a failing message of any age is a dead letter at the client's limit, and can be resent"(
    mode,
    restart,
  ) {
    const subject = await new Subject(mode, 'failing').create();
    await subject.start({ limit: 1 });
    await subject.send('bad-new');
    await subject.send('bad-old', OLD);
    await subject.hasDeadLetters(2);
    expect(subject.retriesOf('bad-new').at(-1)).toBe(1);
    expect(subject.retriesOf('bad-old').length).toBeGreaterThan(1);
    await subject.isDone();
    await restart();
    const letters = await subject.deadLetters();
    expect(letters).toMatchObject(Array(2).fill({ originTopic: subject.fullName }) as object[]);
    const from = subject.calls().length;
    const offsets = letters.map(({ queueOffset }) => queueOffset);
    const resent = { consumerGroup: subject.fullName, brokerGroup: 'broker-a', offsets };
    for (const { error } of await cluster.admin.deadLetters.resend(resent)) if (error) throw error;
    await subject.receives('bad-new bad-old', from);
  },

  async 'G12: without retries, the messages that waited in a stopped member reach the next one'(
    mode,
    restart,
  ) {
    const subject = await new Subject(mode, 'waiting').create();
    await subject.createGroup({ maxAttempts: 4 });
    await subject.send('x1 x2 x3 x4 x5 x6');
    await subject.send('x-old', OLD);
    const first = await subject.start({ limit: 0, hangs: true });
    await until('the listener hangs', () => subject.calls().length > 0);
    await stop(first);
    await restart();
    await subject.send('bad-new');
    await subject.send('bad-old', OLD);
    await subject.receives(undefined, 0, await subject.start({ limit: 0 }));
    await subject.isDone();
    const letters = await subject.deadLetters();
    const ids = letters.map(({ messageId }) => messageId.slice(subject.name.length + 1));
    expect(new Set(ids)).toEqual(new Set(['bad-new', 'bad-old']));
  },

  async 'G12: a failing message is a dead letter although the application lowers its limit'(
    mode,
    restart,
  ) {
    const subject = await new Subject(mode, 'lowered').create();
    const member = await subject.start({ limit: 5 });
    await subject.send('bad1');
    await subject.receives();
    await java('limit', { member, limit: 0 });
    await subject.hasDeadLetters(1);
    await subject.isDone();
    await restart();
  },

  async 'G14: a group that consumes from the last message keeps its start'(mode, restart) {
    const subject = new Subject(mode, 'start');
    await subject.createTopic();
    await subject.send('x1 x2');
    await subject.createGroup({ consumeFrom: { kind: 'last' } });
    for (const kind of ['Topic', 'Group']) await grant(`${kind}:${subject.fullName}`, 'Sub');
    const first = await subject.start();
    await subject.isDone();
    await stop(first);
    await subject.send('y1 y2');
    await restart();
    await subject.start();
    await subject.receives('y1 y2');
    await subject.isDone();
    expect(new Set(subject.bodies())).toEqual(new Set(['y1', 'y2']));
  },

  async 'G15: a reset reaches a running member'(mode, restart) {
    const subject = await new Subject(mode, 'reset').create();
    await subject.start();
    await subject.send('x1 x2 x3');
    await subject.receives();
    await subject.isDone();
    await restart();
    const from = subject.calls().length;
    const names = { consumerGroup: subject.fullName, topic: subject.fullName };
    await cluster.admin.consumerGroups.resetOffsets({ ...names, target: { kind: 'beginning' } });
    await subject.receives(undefined, from);
    await subject.isDone();
  },

  async 'G16: a running member receives all messages of a recreated topic'(mode, restart) {
    const subject = await new Subject(mode, 'topic').create();
    await subject.start();
    await subject.send('x1 x2 x3 x4');
    await subject.receives();
    await subject.isDone();
    await cluster.admin.topics.delete(subject.fullName);
    await subject.createTopic();
    await subject.createGroup();
    await subject.send('y1 y2 y3 y4 y5 y6');
    await restart();
    await subject.receives();
  },

  async 'G17: a recreated group inherits no offset or dead letter'(mode, restart) {
    const subject = await new Subject(mode, 'group').create();
    const old = await subject.start({ limit: 0 });
    await subject.send('x1 bad1');
    await subject.hasDeadLetters(1);
    await subject.isDone();
    await stop(old);
    const { consumerGroups } = cluster.admin;
    await until('the group is deleted', () =>
      consumerGroups.delete(subject.fullName).catch(() => null),
    );
    await restart();
    await subject.createGroup();
    const next = await subject.start();
    await subject.receives(undefined, 0, next);
    expect(subject.calls(next)[0]!.retries).toBe(0);
    expect(await subject.deadLetters()).toEqual([]);
    await stop(next);
  },

  async "G23: a member does not skip what another member's filter selects"(mode, restart) {
    const subject = await new Subject(mode, 'filters').create();
    const old = await subject.start({ tags: 'x' });
    await subject.start({ tags: 'x||y' });
    await restart();
    await subject.send('x1 x2 y1 y2 y3 y4 x3 x4');
    await subject.receives('x1 x2 x3 x4');
    await stop(old);
    await subject.receives();
  },

  async 'a message that the listener sends to another topic is acknowledged'(mode, restart) {
    const subject = await new Subject(mode, 'forwarding').create();
    const target = new Subject(mode, 'forwarded');
    await target.createTopic();
    await grant(`Topic:${target.fullName}`, 'Pub');
    await subject.start({ forwardTo: target.name });
    await subject.send('x1 x2');
    await subject.receives();
    await subject.isDone();
    expect(await subject.deadLetters()).toEqual([]);
    await restart();
  },

  async 'the retries of the group GROUP_TOPIC stay with that group, although the user may read them'(
    mode,
    restart,
  ) {
    const subject = await new Subject(mode, 'billing', false).create();
    const neighbor = await new Subject(mode, `${subject.name}_billing`, false).create();
    await subject.start();
    await subject.send('x1');
    await subject.receives();
    await restart();
    // This member pulls, so that its retries are in its retry topic.
    await neighbor.start({ limit: 2, clientRebalance: true });
    await neighbor.send('bad1');
    await neighbor.hasDeadLetters(1);
    expect(new Set(subject.bodies())).toEqual(new Set(['x1']));
  },
};

describeWith('jdk', 'maven')('Java remoting client 5.5.0', () => {
  const results = new Map<string, Promise<void>>();

  beforeAll(async () => {
    const start = remotingJava('5.5.0');
    cluster = await startCluster({ dev: true, secure: true, users: [{ name: 'app' }] });
    await grant(`Topic:${TRACE_TOPIC}`, 'Pub');
    const { accessKey, secretKey } = credentialsOf('app');
    const tracesRecalls = '-Dcom.rocketmq.recall.default.trace.enable=true';
    const args = [tracesRecalls, 'Modes', accessKey, secretKey, NAMESPACE];
    program = start(cluster.nameserver.grpc, ...args);

    const arrivals: Promise<unknown>[] = [];
    let resume!: () => void;
    const restarted = new Promise<void>((resolve) => (resume = resolve));
    for (const mode of MODES)
      for (const [title, check] of Object.entries(CHECKS))
        arrivals.push(
          new Promise<void>((arrive) => {
            const result = check(mode, () => (arrive(), restarted));
            results.set(mode + title, result);
            result.then(arrive, arrive);
          }),
        );
    await Promise.all(arrivals);
    await Promise.all(cluster.brokers().map((node) => node.stop()));
    await cluster.start();
    resume();
    await Promise.allSettled(results.values());
  }, SUITE_TIMEOUT_MS);
  afterAll(() => program?.kill());

  describe.each(MODES)('mode %s', (mode) => {
    test.each(Object.keys(CHECKS))('%s', (title) => results.get(mode + title));
  });

  test('a recall handle works over the other protocol, and a recall leaves a trace record', async () => {
    const topic = 'timeouts';
    const fullName = `${NAMESPACE}%${topic}`;
    await cluster.createTopic(fullName, 'DELAY');
    await grant(`Topic:${fullName}`, 'Pub');
    const grpc = await cluster.producer({ namespace: NAMESPACE });
    const [messageId, handle] = (await java('delay', { topic })).split(' ');
    expect(await grpc.recall(topic, handle!)).toBe(messageId);
    const sent = await grpc.send({ topic, body: 'x', delayMs: 3_600_000 });
    expect(await java('recall', { topic, handle: sent.recallHandle })).toBe(sent.messageId);
    await until('the trace record', async () => {
      const pull = { ...pullFields(TRACE_TOPIC), consumerGroup: TOOLS_GROUP };
      const { body } = await request((client) => client.call('PULL_MESSAGE', pull));
      return new RegExp(`Recall\x01[^\x02]*\x01${sent.messageId}\x01`).test(String(body));
    });
  });

  test('a consumer that reads the offset after a reset gets an error for its old position', async () => {
    const subject = await new Subject('client', 'stale', false).create();
    const { name } = subject;
    await subject.send('x1 x2 x3 x4');
    await java('commit', { name, offset: 2 });
    const names = { consumerGroup: name, topic: name };
    await cluster.admin.consumerGroups.resetOffsets({ ...names, target: { kind: 'beginning' } });
    await expect(java('commit', { name, offset: 2 })).rejects.toThrow('raftmq consumer reset');
  });

  test('the clients needed no other permission', async () => {
    const { refusals } = await cluster.admin.audit.refusals();
    expect(refusals).toEqual([]);
  });
});
