import { expect, test } from '@jest/globals';
import { atOnce, MqError } from '@raftmq/base';
import { loadService } from '@raftmq/rpc';
import { type AdminResponses, decodeResponse } from './long-lists.js';
import { mergeByName, mergeSamples, pageOfTopics } from './summaries.js';
import { type SummarizeTopicsOptions, type TopicSummary } from './summary-model.js';

test('every page is a part of the fully sorted list', () => {
  const rows = Array.from({ length: 300 }, (_, i) => ({
    name: `t-${(i * 7) % 300}`,
    sizeBytes: i % 11 === 0 ? null : (i * 13) % 17,
  })) as TopicSummary[];
  const page = (options: SummarizeTopicsOptions) => atOnce(pageOfTopics(rows, options));
  for (const sort of ['name', 'size'] as const)
    for (const descending of [false, true])
      for (const offset of [0, 1, 50, 290, 400])
        for (const limit of [0, 1, 20]) {
          const items = page({ sort, descending }).items.slice(offset, offset + limit);
          expect(page({ sort, descending, offset, limit })).toEqual({ items, total: 300 });
        }
  expect(page({ limit: 3, offset: 9 }).items.map(({ name }) => name)).toEqual([
    't-9',
    't-10',
    't-11',
  ]);
  expect(page({ unsorted: true })).toEqual({ items: rows, total: 300 });
});

test('rows are merged by name, whichever broker groups have them', () => {
  const lists = [
    { brokerGroup: 'a', row: ['all', 'first', 'early'] },
    { brokerGroup: 'b', row: ['early', 'all'] },
    { brokerGroup: 'c', row: ['last', 'all'] },
  ];
  const merged = mergeByName(
    lists,
    (name) => name,
    (shares) => `${shares[0]!.row} ${shares.map(({ brokerGroup }) => brokerGroup).join('')}`,
  );
  expect(atOnce(merged).sort()).toEqual(['all abc', 'early ab', 'first a', 'last c']);
});

test('a sample counts once per broker group, and needs all of them', () => {
  const at = (timeMs: number, lag = 5) => ({ timeMs, inRate: 1, outRate: 2, lag });
  expect(
    mergeSamples([
      [at(3), at(1), at(2), at(3)],
      [at(1, -1), at(3)],
    ]),
  ).toEqual([
    { timeMs: 1, inRate: 2, outRate: 4, lag: null },
    { timeMs: 3, inRate: 2, outRate: 4, lag: 10 },
  ]);
});

const codec = loadService('raftmq.admin.v1.Admin').get('SummarizeTopics')!.response;
const decode = (bytes: Buffer) =>
  decodeResponse('SummarizeTopics', codec, bytes) as AdminResponses['SummarizeTopics'];

test.each([0, 1, 32, 33, 100])('a list of %i rows is read in parts like a whole', (length) => {
  const rows = Array.from({ length }, (_, i) => ({ topic: { name: `t-${i}` }, messages: i }));
  const result = codec.encode({ result: { code: 20000 } });
  const list = codec.encode({ topics: rows });
  for (const parts of [
    [result, list],
    [list, result],
    [list, result, list],
  ]) {
    const bytes = Buffer.concat(parts);
    const response = decode(bytes);
    expect({ ...response, topics: [...response.topics] }).toEqual(codec.decode(bytes));
  }
});

test('a damaged list fails instead of losing rows', () => {
  const bytes = codec.encode({ topics: [{ topic: { name: 'orders' } }] });
  expect(() => decode(bytes.subarray(0, -1))).toThrow('runs past the end');
  const wrongWireType = Buffer.from([0x10, 1]);
  expect(() => [...decode(Buffer.concat([bytes, wrongWireType])).topics]).toThrow(MqError);
});
