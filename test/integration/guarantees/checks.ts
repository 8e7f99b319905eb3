/*
 * The checks of docs/concepts/guarantees.md. A check starts in the stage `early`, and yields the
 * stage in which it continues: see scenario.ts.
 */
import { expect } from '@jest/globals';
import { PROTOCOLS } from '../../harness/messaging.js';
import { LITE_CONSUMERS, selects, type Cell, type Selector } from './cells.js';
import { until, type Fixture } from './fixture.js';
import { WAIT_MS, type Stage } from './scenario.js';

export type Steps = AsyncGenerator<Stage, void>;

export interface Check {
  readonly guarantee: string;
  readonly title: string;
  /** The cells to which the guarantee applies. Default: all. */
  readonly cells?: Selector;
  run(fixture: Fixture): Steps;
}

export function checksOf(cell: Cell): Check[] {
  return CHECKS.filter(({ cells = {} }) => selects(cells, cell));
}

const succeeds = (request: Promise<unknown>): Promise<boolean> =>
  request.then(
    () => true,
    () => false,
  );

export const CHECKS: readonly Check[] = [
  {
    guarantee: 'G1',
    title: 'every group receives the messages that its filter selects',
    async *run(f) {
      yield 'before';
      const running = await f.consumer();
      await running.receives('');
      await f.publish('x1 y1 x2 y2');
      yield 'after';
      await f.publish('x3 x4');
      await running.receives('x1 y1 x2 y2 x3 x4');
      // A lite consumer selects by lite topic, and has no filter.
      if (selects(LITE_CONSUMERS, f.cell))
        await (await f.consumer('new')).receives('x1 y1 x2 y2 x3 x4');
      else await (await f.consumer('new', { tags: 'y1 || x2 || x4' })).receives('y1 x2 x4');
    },
  },
  {
    guarantee: 'G1',
    title: 'a consumer that has read lost messages skips no new one',
    cells: { event: ['promotion', 'restore'] },
    async *run(f) {
      yield 'before';
      const consumer = await f.consumer();
      await f.publish('x1 x2');
      await consumer.receives('x1 x2');
      yield 'unreplicated';
      for (const request of f.requests('x3 x4 y1 y2')) await succeeds(f.publish([request]));
      const lost = await consumer.member.poll();
      yield 'after';
      await f.publish('x5 x6 y3 y4');
      // A remoting consumer has an old offset, and a gRPC consumer has old receipt handles.
      if (f.cell.protocol === 'remoting') {
        await consumer.receives('x5 x6 y3 y4');
        return;
      }
      await consumer.member.poll();
      for (const delivery of lost) await succeeds(delivery.ack());
      yield 'later';
      await consumer.receives('x5 x6 y3 y4');
    },
  },
  {
    guarantee: 'G2',
    title: 'consumers of the other protocol receive what was sent',
    async *run(f) {
      yield 'before';
      await f.publish('x1 y1 x2');
      yield 'after';
      // The fixture compares the content of every delivery, in all checks.
      const protocol = PROTOCOLS.find((other) => other !== f.cell.protocol)!;
      await (await f.consumer('other', { protocol })).receives('x1 y1 x2');
    },
  },
  {
    guarantee: 'G3',
    title: 'a retried send is stored once',
    cells: { protocol: ['gRPC'] },
    async *run(f) {
      yield 'before';
      const queued = f.requests('x1 y1 x2');
      const waiting = f.requests('x3 y2', { delayMs: WAIT_MS });
      await f.publish(queued);
      await f.send([...queued, ...waiting]);
      yield 'after';
      await f.commit(await f.send([...queued, ...waiting]));
      yield 'later';
      await (await f.consumer()).receives('x1 y1 x2 x3 y2');
    },
  },
  {
    guarantee: 'G4',
    title: 'a message is found by its IDs and keys',
    async *run(f) {
      yield 'before';
      const receipts = await f.publish('x1 y1 x2');
      yield 'after';
      const { messages } = f.admin;
      const bodiesOf = async (query: ReturnType<typeof messages.findById>) =>
        (await query).messages.flatMap((one) => (one.state === 'VISIBLE' ? String(one.body) : []));
      const withKey = (key: string) => bodiesOf(messages.findByKey({ topic: f.topic.name, key }));
      await until('the log is indexed', async () => (await withKey('all')).length === 3);
      for (const { ids, message } of receipts) {
        expect(await withKey(message.body)).toEqual([message.body]);
        for (const id of ids) expect(await bodiesOf(messages.findById(id))).toEqual([message.body]);
      }
    },
  },
  {
    guarantee: 'G5',
    title: 'no message overtakes an earlier or an unacknowledged one',
    cells: { type: ['FIFO', 'lite'] },
    async *run(f) {
      yield 'before';
      const first = await f.consumer();
      await f.publish('x1');
      await first.holdsLast('x1');
      first.member.close();
      await f.publish('x2 x3');
      yield 'after';
      const next = await f.consumer();
      // A remoting consumer has no lease, so its successor could continue at once.
      if (f.cell.protocol === 'gRPC') await next.receives('');
      await f.publish('y1 x4 y2 z1 y3 z2 x5 z3');
      yield 'later';
      await next.receivesInOrder('x1 x2 x3 x4 x5 y1 y2 y3 z1 z2 z3');
    },
  },
  {
    guarantee: 'G6',
    title: 'message groups stay in order when the topic gets more queues',
    cells: { type: ['FIFO'] },
    async *run(f) {
      // A remoting producer selects a queue itself.
      const publish = (bodies: string) => f.publish(bodies, { protocol: 'gRPC' });
      yield 'before';
      await publish('x1 y1 z1');
      await f.putTopic(5);
      await publish('x2 y2 z2');
      yield 'after';
      await publish('x3 y3 z3');
      await (await f.consumer()).receivesInOrder('x1 x2 x3 y1 y2 y3 z1 z2 z3');
    },
  },
  {
    guarantee: 'G8',
    title: 'a delayed message waits for its time, and a recalled one is not delivered',
    cells: { type: ['delayed'] },
    async *run(f) {
      const [x1, x2, x3] = await f.send('x1 x2 x3 x4', { delayMs: WAIT_MS });
      await f.send('y1 y2', { delayMs: 2 * WAIT_MS });
      await x1!.recall();
      yield 'after';
      await x2!.recall();
      const consumer = await f.consumer();
      await f.publish('z1 z2');
      await consumer.receives('z1 z2');
      yield 'later';
      await consumer.receives('x3 x4');
      await expect(x3!.recall()).rejects.toThrow(/delivered/);
    },
  },
  {
    guarantee: 'G9',
    title: 'only committed messages are delivered, and the first decision is final',
    cells: { type: ['transactional'] },
    async *run(f) {
      const [x1, x2, x3, x4] = await f.send('x1 x2 x3 x4 x5');
      await x1!.rollback();
      yield 'before';
      await x2!.commit();
      yield 'after';
      const consumer = await f.consumer();
      await expect(x1!.commit()).rejects.toThrow('rolled back');
      await expect(x2!.rollback()).rejects.toThrow('committed');
      await consumer.receives('x2');
      await x3!.rollback();
      await x4!.commit();
      await consumer.receives('x4');
    },
  },
  {
    guarantee: 'G10',
    title: 'checks continue their count, and end with a parked transaction',
    cells: { type: ['transactional'] },
    async *run(f) {
      const list = async () =>
        (await f.admin.transactions.list({ topic: f.topic.name })).transactions;
      let numbersOf = await f.client.watchChecks();
      const halves = await f.send('x1 x2', { isChecked: true });
      const firstChecks = () =>
        Promise.all(halves.map(({ message }) => until('a check', () => numbersOf(message)[0])));
      yield 'before';
      expect(await firstChecks()).toEqual([1, 1]);
      await until('checks are counted', async () =>
        (await list()).every(({ checks }) => checks > 0),
      );
      yield 'after';
      numbersOf = await f.client.watchChecks();
      expect(Math.min(...(await firstChecks()))).toBeGreaterThan(1);
      await halves[0]!.commit();
      yield 'later';
      const parked = await until('x2 is parked', async () =>
        (await list()).find(({ state }) => state === 'parked'),
      );
      const consumer = await f.consumer();
      await consumer.receives('x1');
      await f.admin.transactions.commit(parked);
      await consumer.receives('x2');
    },
  },
  {
    guarantee: 'G11',
    title: 'the next member receives only what was not acknowledged',
    async *run(f) {
      yield 'before';
      const first = await f.consumer();
      await f.publish('x1 y1 x2 y2');
      await first.receives('x1 y1 x2 y2');
      await f.publish('x3');
      await first.holdsLast('x3');
      first.member.close();
      yield 'later';
      await (await f.consumer()).receives('x3');
    },
  },
  {
    guarantee: 'G12',
    title: 'a failing message becomes a dead letter after its last attempt',
    async *run(f) {
      yield 'before';
      const consumer = await f.consumer();
      await f.publish('x1 x2');
      const fails = async (bodies: string, attempt: number) => {
        const delivery = await consumer.holdsLast(bodies);
        expect(delivery.attempt).toBe(attempt);
        await delivery.fail();
        return delivery;
      };
      const { messageId } = await fails('x1 x2', 1);
      yield 'after';
      await fails('x2', 2);
      await fails('x2', 3);
      const letter = await f.deadLetter(consumer);
      expect(letter).toMatchObject({ messageId, originTopic: f.topic.name, attempts: 3 });
    },
  },
  {
    guarantee: 'G13',
    title: 'a resent dead letter reaches only the group that failed',
    async *run(f) {
      yield 'before';
      const failing = await f.consumer('failing', { maxAttempts: 1 });
      await f.publish('x1 x2');
      await (await failing.holdsLast('x1 x2')).fail();
      const { brokerGroup, queueOffset } = await f.deadLetter(failing);
      yield 'after';
      const letter = { consumerGroup: failing.group, brokerGroup, offsets: [queueOffset] };
      for (const { error } of await f.admin.deadLetters.resend(letter)) if (error) throw error;
      await failing.receives('x2');
      await (await f.consumer('other')).receives('x1 x2');
    },
  },
  {
    guarantee: 'G14',
    title: 'a group that consumes from the last message keeps its start',
    async *run(f) {
      const join = () => f.consumer('last', { consumeFrom: { kind: 'last' } });
      yield 'before';
      await f.publish('x1 y1 x2');
      const first = await join();
      await first.receives('');
      first.member.close();
      await f.publish('x3 y2 x4');
      yield 'after';
      await (await join()).receives('x3 y2 x4');
    },
  },
  {
    guarantee: 'G15',
    title: 'a reset reaches a running member, whose old acknowledgment does not undo it',
    async *run(f) {
      yield 'before';
      const consumer = await f.consumer();
      const names = { consumerGroup: consumer.group, topic: f.topic.name };
      const reset = () =>
        f.admin.consumerGroups.resetOffsets({ ...names, target: { kind: 'beginning' } });
      await f.publish('x1 y1 x2');
      const held = await consumer.holdsLast('x1 y1 x2');
      await reset();
      yield 'after';
      await succeeds(held.ack());
      await consumer.receives('x1 y1 x2');
      await reset();
      await consumer.receives('x1 y1 x2');
    },
  },
  {
    guarantee: 'G16',
    title: 'a running member receives all messages of a recreated topic',
    async *run(f) {
      yield 'before';
      const consumer = await f.consumer();
      await f.publish('x1 y1 x2');
      await consumer.receives('x1 y1 x2');
      await f.admin.topics.delete(f.topic.name);
      await f.putTopic();
      await f.publish('x3 y2 x4 y3 x5');
      yield 'after';
      await consumer.member.subscribe();
      await consumer.receives('x3 y2 x4 y3 x5');
    },
  },
  {
    guarantee: 'G17',
    title: 'a recreated group inherits no offset, retry or dead letter',
    async *run(f) {
      yield 'before';
      const old = await f.consumer('main', { maxAttempts: 2 });
      await f.publish('x1 x2');
      for (const bodies of ['x1 x2', 'x2']) await (await old.holdsLast(bodies)).fail();
      await f.deadLetter(old);
      await f.publish('y1');
      await (await old.holdsLast('y1')).fail();
      old.member.close();
      await until('the group is deleted', () => succeeds(f.admin.consumerGroups.delete(old.group)));
      yield 'after';
      const recreated = await f.consumer();
      const deliveries = await recreated.receives('x1 x2 y1');
      expect(deliveries.map(({ attempt }) => attempt)).toEqual([1, 1, 1]);
      expect(await f.deadLetters(recreated)).toEqual([]);
    },
  },
  {
    guarantee: 'G20',
    title: 'whatever a master confirms without its slave survives',
    cells: { event: ['promotion'] },
    async *run(f) {
      yield 'before';
      const { type } = f.cell;
      const [x1, x2] = await f.send('x1 x2', { delayMs: WAIT_MS });
      const requests: (() => Promise<unknown>)[] = f
        .requests('y1 y2')
        .map((request) => () => f.publish([request]));
      if (type === 'delayed') requests.push(() => x2!.recall());
      if (type === 'transactional')
        requests.push(
          () => x1!.commit(),
          () => x2!.rollback(),
        );
      yield 'unreplicated';
      const unconfirmed = [];
      for (const request of requests) if (!(await succeeds(request()))) unconfirmed.push(request);
      yield 'after';
      for (const request of unconfirmed) await request();
      expect((await f.admin.transactions.list({ topic: f.topic.name })).transactions).toEqual([]);
      yield 'later';
      const isCanceled = type === 'delayed' || type === 'transactional';
      await (await f.consumer()).receives(isCanceled ? 'x1 y1 y2' : 'x1 x2 y1 y2');
    },
  },
];
