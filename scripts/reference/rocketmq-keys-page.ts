import { BROKER_KEYS } from '@raftmq/protocol';
import { NETWORK_KEYS, type KeyRule, type KeyRules } from '@raftmq/protocol';
import { NAMESRV_KEYS } from '@raftmq/start-scripts';
import { code, page, pageHead, sentence, table } from './markdown.js';

const UNITS: Readonly<Record<number, string>> = { 1_000: 'seconds', 3_600_000: 'hours' };

/** The cells after the keys, by the heading of the table that has the rule. */
function cellsOf(rule: KeyRule): [heading: keyof typeof HEADS, ...cells: string[]] {
  switch (rule.kind) {
    case 'setting': {
      const unit = rule.scale === undefined ? '' : ` The key is in ${UNITS[rule.scale]!}.`;
      return ['applied', `Sets ${code(rule.setting)}.${unit}`];
    }
    case 'combined':
      return ['applied', rule.effect];
    case 'fixed': {
      const values = rule.accepts.replace('.*', '*').replaceAll('\\', '').split('|');
      const accepted = rule.accepts === '' ? 'empty' : values.map(code).join(', ');
      return ['refused with other values', accepted, sentence(rule.remedy)];
    }
    case 'unneeded':
      return ['not needed', sentence(rule.reason)];
  }
}

const HEADS = {
  applied: ['Key', 'Effect'],
  'refused with other values': ['Key', 'Accepted', 'With another value'],
  'not needed': ['Key', 'Reason'],
};

function sections(subject: string, rules: Iterable<readonly [string, KeyRule]>): string[] {
  const keys = new Map<KeyRule, string[]>();
  for (const [key, rule] of rules) keys.set(rule, [...(keys.get(rule) ?? []), code(key)]);
  const rows = [...keys].map(([rule, names]) => ({ names, cells: cellsOf(rule) }));
  return Object.entries(HEADS).flatMap(([heading, head]) => [
    `## ${subject}: ${heading}`,
    table(
      head,
      rows
        .filter(({ cells }) => cells[0] === heading)
        .map(({ names, cells }) => [names.join(', '), ...cells.slice(1)]),
    ),
  ]);
}

export function rocketMqKeysPage(): string {
  const shared = new Map(NETWORK_KEYS);
  const own = (rules: KeyRules): [string, KeyRule][] =>
    [...rules].filter(([key]) => !shared.has(key));
  return page(
    pageHead("RocketMQ's configuration keys", 'the key tables'),
    'What [`mqbroker`, `mqnamesrv` and `raftmq config convert`](../operate/rocketmq-scripts.md) do with each key of RocketMQ 4.9.8 and 5.5. ' +
      "A file may also contain [RaftMQ's settings](settings.md). Any other key causes a warning, or is refused if it may concern security or durability. A key of RocketMQ with an empty value counts as absent.",
    ...sections('Broker', own(BROKER_KEYS)),
    ...sections('NameServer', own(NAMESRV_KEYS)),
    ...sections('Both servers', shared),
  );
}
