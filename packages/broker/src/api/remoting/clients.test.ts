import { expect, test } from '@jest/globals';
import { INTERNAL_CALLER } from '@raftmq/auth';
import { ManualClock } from '../../testing/single-node.js';
import { LargeSends } from '../common/large-sends.js';
import { type Call, type RemotingServices } from './call.js';
import { clientMethods } from './clients.js';

test.each([true, false])(
  'a lock does not overtake a large unlock (still leader: %s)',
  async (writable) => {
    const clock = new ManualClock();
    const events: string[] = [];
    const note = (event: string) => async () => (events.push(event), []);
    const role = { writable: true };
    const services = {
      clock,
      messaging: { role },
      quotas: { writes: { admitSize: () => undefined } },
      largeSends: new LargeSends(clock),
      orderlyLocks: { lock: note('lock'), unlock: note('unlock') },
    } as unknown as RemotingServices;
    const request = async (name: 'LOCK_BATCH_MQ' | 'UNLOCK_BATCH_MQ', sizeBytes: number) => {
      const body = Buffer.from('{"consumerGroup":"g","clientId":"c"}');
      const call = { request: { body, sizeBytes }, connectionId: 'c', caller: INTERNAL_CALLER };
      const method = clientMethods[name]!;
      if ('atLeader' in method) await method.atLeader(services, call as Call);
    };
    const results = Promise.allSettled([
      request('UNLOCK_BATCH_MQ', 1e6),
      request('LOCK_BATCH_MQ', 1),
    ]);
    expect(events).toEqual([]);
    role.writable = writable;
    for (let turn = 0; turn < 3; turn++) await clock.advance(1);
    for (const { status } of await results)
      expect(status).toBe(writable ? 'fulfilled' : 'rejected');
    expect(events).toEqual(writable ? ['unlock', 'lock'] : []);
  },
);
