import { expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { type Proposal, type SealContext } from '@raftmq/raft';
import { decodeCommand } from '../../state/commands/index.js';
import { type Ack, AckBatcher } from './ack-batch.js';

const context = { index: 9, position: 0, storeTimestampMs: 1 } as SealContext;

/** Checks the reserved sizes like the driver, and applies each target as the text of its fields. */
class Queue {
  readonly waiting = new Map<Proposal, { bytes: number; records: number }>();
  hasSpace = true;

  propose(proposal: Proposal): void {
    this.waiting.set(proposal, { bytes: proposal.sizeBytes, records: proposal.recordCount });
  }

  extend(proposal: Proposal, moreBytes: number, moreRecords: number): boolean {
    const reserved = this.waiting.get(proposal)!;
    if (!this.hasSpace) return false;
    reserved.bytes += moreBytes;
    reserved.records += moreRecords;
    return true;
  }

  commit(): void {
    for (const [proposal, { bytes, records }] of this.waiting) {
      const frame = Buffer.alloc(bytes + 100);
      expect([proposal.write(frame, 0, context), proposal.sizeBytes]).toEqual([bytes, bytes]);
      const results: unknown[] = ['of another proposal'];
      for (let at = 0; at < bytes; at += frame.readUInt32BE(at)) {
        const command = decodeCommand(frame, at, frame.readUInt32BE(at));
        if (command.kind !== 'ack') throw new Error(command.kind);
        results.push(command.targets.map((one) => textOf(command.group, { ...command, ...one })));
      }
      expect([results.length - 1, proposal.recordCount]).toEqual([records, records]);
      proposal.committed(results, 1);
    }
    this.waiting.clear();
  }
}

function textOf(group: string, ack: Omit<Ack, 'command' | 'index'>): string {
  return [group, ack.topic, ack.queueId, ack.offset, ack.leaseId].join();
}

function ackOf(queueId: number, offset: number, topic = 'T'): Ack {
  return { topic, queueId, offset, leaseId: offset * 3, command: 0, index: 0 };
}

test('calls that wait for one entry share a proposal with one command for each queue', () => {
  const queue = new Queue();
  const batcher = new AckBatcher(queue);
  for (let i = 0; i < 600; i++) void batcher.propose('g', [ackOf(i % 3, i)]);
  expect([...queue.waiting.values()]).toMatchObject([{ records: 3 }]);
  queue.commit();
});

test('every call gets its own outcomes, wherever proposals are sealed or full', async () => {
  const random = createPrng(1);
  const queue = new Queue();
  const batcher = new AckBatcher(queue);
  const checks: Promise<void>[] = [];
  for (let call = 0; call < 2_000; call++) {
    const group = random.pick(['g', 'h']);
    const acks = Array.from({ length: random.pick([1, 1, 5]) }, () =>
      ackOf(random.pick([0, 200]), 2 ** random.integer(0, 40), random.pick(['T', 'U'])),
    );
    queue.hasSpace = random.withProbability(0.9);
    const checked = batcher.propose(group, acks).then((outcomes) => {
      const own = acks.map(({ command, index }) => outcomes[command]![index]);
      expect(own).toEqual(acks.map((ack) => textOf(group, ack)));
    });
    checks.push(checked);
    if (random.withProbability(0.05)) queue.commit();
  }
  queue.commit();
  await Promise.all(checks);
});

test('a rejection fails all calls of the proposal, and no later call', async () => {
  const queue = new Queue();
  const batcher = new AckBatcher(queue);
  const calls = [1, 2].map((offset) => batcher.propose('g', [ackOf(0, offset)]));
  for (const proposal of queue.waiting.keys()) proposal.rejected('not-leader');
  queue.waiting.clear();
  const later = batcher.propose('g', [ackOf(0, 3)]);
  queue.commit();
  for (const call of calls) await expect(call).rejects.toMatchObject({ code: 'HA_NOT_AVAILABLE' });
  expect(await later).toEqual([['g,T,0,3,9']]);
});
