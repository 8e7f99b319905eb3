import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';
import { type Command } from '../../state/commands/index.js';
import { NextOffsets, RecordsProposer } from './proposals.js';

/* A leader loses and regains leadership while one of its disk reads is in flight. */

let fixture: ServiceFixture;
let term = 1;
/** Reads from disk that wait. */
let reads: (() => void)[] = [];

beforeEach(async () => {
  term = 1;
  reads = [];
  fixture = await ServiceFixture.start();
  await fixture.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await fixture.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 1 });
  const { log } = fixture.node;
  const read = log.readRecord.bind(log);
  log.readRecord = async (position, sizeBytes) => {
    await new Promise<void>((resolve) => reads.push(resolve));
    return read(position, sizeBytes);
  };
});

afterEach(() => fixture.service.stop());

async function diskResponses(): Promise<void> {
  for (const resolve of reads.splice(0)) resolve();
  await settle();
  await settle();
}

/** @param commands what the other leader does */
async function anotherTerm(...commands: readonly Command[]): Promise<void> {
  const { state, node } = fixture;
  state.roleChanged({ role: 'follower', term: ++term, leaderId: 1, writable: false });
  const other = new RecordsProposer(node, new NextOffsets(state.tables), state.tables);
  for (const command of commands) await other.command(command);
  state.roleChanged({ role: 'leader', term: ++term, leaderId: 0, writable: true });
}

const endOf = (topic: string): number =>
  fixture.state.tables.topics.get(topic)?.queues[0]?.endOffset ?? 0;

async function exhaust(): Promise<void> {
  await fixture.send('a');
  await fixture.receive();
  await fixture.clock.advance(10_001);
}

test('a message that the other leader moved to the dead-letter queue has one copy there', async () => {
  await exhaust();
  fixture.node.log.slow = true;
  const moving = codeOf(fixture.receive());
  await settle();
  expect(reads).toHaveLength(1);
  await anotherTerm({ kind: 'dead-letter', group: 'g', topic: 'T', queueId: 0, offset: 0 });
  await diskResponses();
  await moving;
  expect(endOf('%DLQ%g')).toBe(0);
});

test('a message that is acknowledged while it is read for the dead-letter queue is not moved', async () => {
  await fixture.send('a');
  const [late] = await fixture.receive();
  await fixture.clock.advance(10_001);
  fixture.node.log.slow = true;
  const moving = codeOf(fixture.receive());
  await settle();
  expect(await fixture.ack('g', late!.handle)).toEqual([null]);
  await diskResponses();
  await moving;
  expect(endOf('%DLQ%g')).toBe(0);
});

test('a dead letter whose resend is requested in both terms is resent once', async () => {
  await exhaust();
  await fixture.receive();
  expect(endOf('%DLQ%g')).toBe(1);
  fixture.node.log.slow = true;
  const { deadLetterResend } = fixture.service;
  const both = [deadLetterResend.resend('g', [0], 'topic')];
  await settle();
  await anotherTerm();
  both.push(deadLetterResend.resend('g', [0], 'topic'));
  await settle();
  await diskResponses();
  await Promise.all(both);
  expect(endOf('T')).toBe(2);
});

test('a call that ends with its term does not release the guard of a later call', async () => {
  await exhaust();
  await fixture.receive();
  fixture.node.log.slow = true;
  const { deadLetterResend } = fixture.service;
  const calls = [deadLetterResend.resend('g', [0], 'topic')];
  await settle();
  await anotherTerm();
  calls.push(deadLetterResend.resend('g', [0], 'topic'));
  await settle();
  // The first call's disk read completes before the third call arrives.
  reads.shift()!();
  await calls[0];
  calls.push(deadLetterResend.resend('g', [0], 'topic'));
  await settle();
  await diskResponses();
  const codes = (await Promise.all(calls)).map(([outcome]) => outcome!.error?.code ?? 'OK');
  expect(codes).toEqual(['HA_NOT_AVAILABLE', 'OK', 'REQUEST_TIMEOUT']);
  expect(endOf('T')).toBe(2);
});
