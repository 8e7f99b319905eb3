import { expect, test } from '@jest/globals';
import { remotingSender } from '../../leader/transactions/producers.js';
import { ProducerFinder } from './producer-finder.js';

/** @param clientIds of the group's connections; '' for one that has only sent */
async function checked(...clientIds: string[]): Promise<string[]> {
  const clients = clientIds.map((clientId, i) => ({ clientId, connectionId: `${i}`, group: 'g' }));
  const remoting = { find: () => Promise.resolve(clients) };
  const finder = new ProducerFinder(null as never, remoting as never, null as never, () => []);
  return (await finder.find(remotingSender('g', 'orders'))).map(
    ({ connectionId }) => connectionId!,
  );
}

test('a check goes to a connection that has only sent until some producer sends a heartbeat', async () => {
  expect(await checked('', '')).toEqual(['0', '1']);
  expect(await checked('', 'rmq-proxy-producer-client', '')).toEqual(['1']);
});

test('at another broker group, only a client whose response names this one is found', async () => {
  const clients = [
    ['JAVA', 409],
    ['JAVA', 401],
    ['GO', 479],
  ].map(([language, version]) => ({ group: 'g', clientId: 'c', language, version }));
  const remoting = {
    find: () => Promise.resolve([]),
    findElsewhere: () => Promise.resolve(clients),
  };
  const others = [{ nodeId: 0, host: 'other', port: 8081 }];
  const finder = new ProducerFinder(null as never, remoting as never, null as never, () => others);
  expect(await finder.find(remotingSender('g', 'orders'))).toEqual([clients[0]]);
});
