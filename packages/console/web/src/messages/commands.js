'use strict';
/* The `raftmq` command for each view and action. A test parses all of them with the real CLI. */
Object.defineProperty(exports, '__esModule', { value: true });
exports.commands = void 0;
/** Flags by name. A flag without a value is left out, and a list repeats its flag. */
function flags(values) {
  return Object.entries(values).flatMap(([name, all]) =>
    [all].flat().flatMap((value) => {
      if (value === true) return [`--${name}`];
      return value || value === 0 ? [`--${name}`, value] : [];
    }),
  );
}
const iso = (ms) => ms && new Date(ms).toISOString();
/** A longer body would hide the rest of the command. */
const INLINE_BODY_LENGTH_MAX = 400;
const letterFlags = ({ reason, topic, fromMs, throughMs }) =>
  flags({ reason, filter: topic && `topic=${topic}`, from: iso(fromMs), through: iso(throughMs) });
exports.commands = {
  search: (text, topic) => ['message', 'search', text, ...flags({ topic })],
  list: ({ topic, tag, sql, fromMs, throughMs }) => [
    'message',
    'list',
    ...flags({ topic, from: iso(fromMs) ?? 'newest', through: iso(throughMs), tag, sql }),
  ],
  tail: ({ topic, tag, sql }) => ['message', 'tail', ...flags({ topic, last: 0, tag, sql })],
  trace: (id) => ['message', 'trace', id],
  get: (id, topic) => ['message', 'get', id, ...flags({ topic, json: true })],
  verify: (id, topic, group) => ['message', 'verify', id, ...flags({ topic, group })],
  send: (topic, { body, delayMs, properties = {}, ...fields }) => [
    'message',
    'send',
    ...flags({
      topic,
      tag: fields.tag,
      key: fields.keys,
      property: Object.entries(properties).map(([name, value]) => `${name}=${value}`),
      'message-group': fields.messageGroup,
      delay: delayMs === undefined ? undefined : `${delayMs / 1_000}s`,
      'lite-topic': fields.liteTopic,
      priority: fields.priority,
      transaction: fields.transaction,
    }),
    ...(body === undefined || body.length > INLINE_BODY_LENGTH_MAX
      ? ['--body-file', 'FILE']
      : ['--body', body]),
  ],
  letterCounts: () => ['dlq', 'counts'],
  letters: (group, conditions, waiting, json = false) => [
    'dlq',
    'list',
    group,
    ...letterFlags(conditions),
    ...flags({ waiting, json }),
  ],
  /** @param ids if there are any, they replace the conditions */
  resend(group, ids, conditions, toTopic) {
    const selection = ids.length > 0 ? flags({ id: ids }) : letterFlags(conditions);
    return [
      'dlq',
      'resend',
      group,
      ...(selection.length > 0 ? selection : ['--all']),
      ...flags({ 'to-topic': toTopic }),
    ];
  },
  delayed: (topic, match, through) => ['delayed', 'list', ...flags({ topic, match, through })],
  recall: (id, topic) => ['delayed', 'recall', id, ...flags({ topic })],
  transactions: (topic, state) => ['transaction', 'list', ...flags({ topic, state })],
  decide: (word, id, topic) => ['transaction', word, id, ...flags({ topic })],
  resume: (id, topic) => [
    'transaction',
    'resume',
    ...(id ? [id] : []),
    ...flags({ topic, all: !id && !topic }),
  ],
};
//# sourceMappingURL=commands.js.map
