import {
  COMMON_HEADER_FIELDS,
  GROUP_ATTRIBUTES,
  GROUP_FIELDS,
  GRPC_MESSAGES,
  MESSAGE_PROPERTIES,
  MISSING_FIELDS,
  PULL_FLAGS,
  REQUEST_HEADERS,
  SEND_FLAGS,
  TOPIC_ATTRIBUTES,
  TOPIC_FIELDS,
  type FieldRule,
  type FieldRules,
} from '@raftmq/protocol';
import { code, page, pageHead, sentence, table } from './markdown.js';

const HEAD = ['Name', 'Treatment', 'Effect or reason'];
/** The effect of most honored fields, which the introduction states once. */
const TARGET = 'What the request applies to.';

const list = (names: string): string => names.split(' ').map(code).join(', ');

function cellsOf(rule: FieldRule): string[] {
  if ('missing' in rule) return ['Honored', `${rule.honored} Default: ${rule.missing}.`];
  if ('honored' in rule) return ['Honored', rule.honored === TARGET ? '' : rule.honored];
  if ('noEffect' in rule) return ['No effect', rule.noEffect];
  const except = rule.except === undefined ? '' : `, except ${code(rule.except)}`;
  return [`Refused${except}`, sentence(rule.refused)];
}

const rowsOf = (rules: FieldRules): string[][] =>
  Object.entries(rules).map(([names, rule]) => [list(names), ...cellsOf(rule)]);

const flat = (rules: FieldRules): string => table(HEAD, rowsOf(rules));

const nested = (kind: string, sections: Readonly<Record<string, FieldRules>>): string =>
  table(
    [kind, ...HEAD],
    Object.entries(sections).flatMap(([names, rules]) =>
      rowsOf(rules).map((row, i) => [i === 0 ? list(names) : '', ...row]),
    ),
  );

export function fieldsPage(): string {
  return page(
    pageHead("RocketMQ's properties, fields and attributes", '`packages/protocol/src/fields`'),
    'What RaftMQ does with each system property, request field and attribute of RocketMQ 5.5.1. A refusal fails the whole request, with an error that names the field. An honored field without a description names what the request applies to.',
    '## Message properties',
    'A gRPC producer sets `SystemProperties` instead. Most of these names are reserved there, and refused as user properties.',
    flat(MESSAGE_PROPERTIES),
    '## Topic fields',
    'The options are those of [`mqadmin updateTopic`](admin-fields.md#topics).',
    flat(TOPIC_FIELDS),
    '## Topic attributes',
    flat(TOPIC_ATTRIBUTES),
    '## Consumer group fields',
    'The options are those of [`mqadmin updateSubGroup`](admin-fields.md#consumer-groups).',
    flat(GROUP_FIELDS),
    '## Consumer group attributes',
    flat(GROUP_ATTRIBUTES),
    '## Remoting request headers',
    'The other requests that RaftMQ serves have no header fields of their own. Fields that client hooks add have no effect, except for credentials. In particular, brokers have no zones, so `__ZONE_MODE` does not restrict a route.',
    nested('Request', REQUEST_HEADERS),
    '### Fields of all headers',
    flat(COMMON_HEADER_FIELDS),
    '### Flags of a send',
    flat(SEND_FLAGS),
    '### Flags of a pull',
    flat(PULL_FLAGS),
    '### Missing fields',
    'Some clients leave out fields, or write their names in another case. If RocketMQ 4.9 or 5.5 serves such a request, RaftMQ serves it with the same meaning, except in the cases below. The names of a JSON frame header and of a JSON body match in any case, and those of a body also in snake case. The names in `extFields` and those of properties match exactly. A [test](../../test/smoke/request-variants.test.ts) compares the requests that applications send.',
    table(
      ['Request', 'Missing field', 'RocketMQ', 'RaftMQ, and its guarantee'],
      MISSING_FIELDS.map((one) => [one.request, code(one.field), one.rocketMq, one.raftMq]),
    ),
    '## gRPC requests',
    nested('Message', GRPC_MESSAGES),
  );
}
