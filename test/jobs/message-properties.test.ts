/*
 * Consumers must see the same message on RaftMQ and on Apache RocketMQ, for each kind of producer and
 * consumer, from the first delivery to the copy of a dead letter. The reference lists the exceptions.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { install } from '../bench/peers/install.js';
import { CHECKOUT } from '../checkout.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import {
  DELIVERIES,
  ROCKETMQ_DELIVERIES,
  type Observed,
} from '../conformance/remoting/message-deliveries.js';
import { runWithRocketMq } from '../conformance/remoting/with-rocketmq.js';
import { describeWith } from '../with-tools.js';

/** Only the presence of these is compared. */
const OPAQUE = /^(POP_CK|MIN_OFFSET|MAX_OFFSET)$/;

/** The rows of the table in the reference, as `<name> <Absent|Added|Differs>`. */
function listedDifferences(): string[] {
  const page = readFileSync(join(CHECKOUT, 'docs/reference/message-properties.md'), 'utf8');
  return [...page.matchAll(/^\| (`.*?`) \| ((?:Absent|Added|Differs).*?) \|/gm)].flatMap(
    ([, names, kinds]) =>
      [...names!.matchAll(/`(\w+)`/g)].flatMap(([, name]) =>
        kinds!.split(', ').map((kind) => `${name} ${kind.toLowerCase()}`),
      ),
  );
}

/** A delivery without the values that differ from run to run. */
function comparable({ ids, deliveries }: Observed, delivery: string): Map<string, string> {
  const id = ids[delivery.split(' ')[2]!]!;
  const plain = (value: string): string =>
    value
      .replaceAll(id, '<ID>')
      .replace(/\b[0-9A-F]{32}\b/g, '<offset ID>')
      .replace(/\d{13}/g, '<time>');
  const fields = Object.entries(deliveries[delivery]!);
  return new Map(fields.map(([name, value]) => [name, OPAQUE.test(name) ? '' : plain(value)]));
}

describeWith(
  'jdk',
  'maven',
  'namespaces',
)('messages on RaftMQ and on Apache RocketMQ', () => {
  let raftMq: Observed;
  let rocketMq: Observed;
  beforeAll(async () => {
    install('Remoting');
    install('Proxy');
    const { lines, result } = await runWithRocketMq<[Observed, Observed]>(
      'conformance/remoting/message-properties.ts',
    );
    if (result === undefined) throw new Error(`the program failed:\n${lines.join('\n')}`);
    [raftMq, rocketMq] = result;
  }, SUITE_TIMEOUT_MS);

  test('every consumer gets every message at every stage, with the ID that its producer got', () => {
    expect(Object.keys(rocketMq.deliveries)).toEqual(expect.arrayContaining(ROCKETMQ_DELIVERIES));
    expect(Object.keys(raftMq.deliveries)).toEqual(expect.arrayContaining(DELIVERIES));
    const idOf = (fields: Map<string, string>): unknown =>
      fields.get('msgId') ?? fields.get('messageId');
    expect(DELIVERIES.filter((name) => idOf(comparable(raftMq, name)) !== '<ID>')).toEqual([]);
  });

  test('the differences are exactly those that the reference lists', () => {
    const found = ROCKETMQ_DELIVERIES.flatMap((delivery) => {
      const ours = comparable(raftMq, delivery);
      const theirs = comparable(rocketMq, delivery);
      return [...new Set([...ours.keys(), ...theirs.keys()])]
        .filter((name) => ours.get(name) !== theirs.get(name))
        .map(
          (name) =>
            `${name} ${!ours.has(name) ? 'absent' : theirs.has(name) ? 'differs' : 'added'}`,
        );
    });
    expect([...new Set(found)].sort()).toEqual(listedDifferences().sort());
  });

  test('no dead letter has a delay', () => {
    const letters = DELIVERIES.filter((name) => name.includes('dead-letter'));
    const names = letters.flatMap((name) => Object.keys(raftMq.deliveries[name]!));
    expect(names.filter((name) => /^(DELAY|TIMER_DEL)/.test(name))).toEqual([]);
  });
});
