/* The `raftmq` command for each view and action. A test parses all of them with the real CLI. */

type Args = readonly (string | number)[];
type Value = string | number | boolean | null | undefined;

/** Flags by name. A flag without a value is left out, and a list repeats its flag. */
function flags(values: Readonly<Record<string, Value | readonly string[]>>): Args {
  return Object.entries(values).flatMap(([name, all]) =>
    [all].flat().flatMap((value) => {
      if (value === true) return [`--${name}`];
      return value || value === 0 ? [`--${name}`, value] : [];
    }),
  );
}

const iso = (ms: number | undefined): Value => ms && new Date(ms).toISOString();

/** A longer body would hide the rest of the command. */
const INLINE_BODY_LENGTH_MAX = 400;

interface Times {
  readonly fromMs?: number | undefined;
  readonly throughMs?: number | undefined;
}

export interface Filter {
  readonly topic: string;
  readonly tag: string;
  readonly sql: string;
  readonly body: string;
}

export interface LetterConditions extends Times {
  readonly reason?: string | undefined;
  readonly topic?: string | undefined;
}

interface SentFields {
  readonly body?: string | undefined;
  readonly tag?: string | undefined;
  readonly keys?: readonly string[] | undefined;
  readonly properties?: Readonly<Record<string, string>> | undefined;
  readonly messageGroup?: string | undefined;
  readonly delayMs?: number | undefined;
  readonly liteTopic?: string | undefined;
  readonly priority?: number | undefined;
  readonly transaction?: string | undefined;
}

const letterFlags = ({ reason, topic, fromMs, throughMs }: LetterConditions): Args =>
  flags({ reason, filter: topic && `topic=${topic}`, from: iso(fromMs), through: iso(throughMs) });

/** @param ids if there are any, they replace the conditions */
function letterSelection(ids: readonly string[], conditions: LetterConditions): Args {
  const selection = ids.length > 0 ? flags({ id: ids }) : letterFlags(conditions);
  return selection.length > 0 ? selection : ['--all'];
}

export const commands = {
  search: (text: string, topic: string): Args => ['message', 'search', text, ...flags({ topic })],
  list: ({ topic, tag, sql, body, fromMs, throughMs }: Filter & Times): Args => [
    'message',
    'list',
    ...flags({ topic, from: iso(fromMs) ?? 'newest', through: iso(throughMs), tag, sql, body }),
  ],
  tail: ({ topic, tag, sql, body }: Filter): Args => [
    'message',
    'tail',
    ...flags({ topic, last: 0, tag, sql, body }),
  ],
  trace: (id: string): Args => ['message', 'trace', id],
  get: (id: string, topic: string): Args => ['message', 'get', id, ...flags({ topic, json: true })],
  verify: (id: string, topic: string, group: string): Args => [
    'message',
    'verify',
    id,
    ...flags({ topic, group }),
  ],
  send: (topic: string, { body, delayMs, properties = {}, ...fields }: SentFields): Args => [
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
  letterCounts: (): Args => ['dlq', 'counts'],
  letters: (group: string, conditions: LetterConditions, waiting: boolean, json = false): Args => [
    'dlq',
    'list',
    group,
    ...letterFlags(conditions),
    ...flags({ waiting, json }),
  ],
  resend: (
    group: string,
    ids: readonly string[],
    conditions: LetterConditions,
    toTopic: boolean,
  ): Args => [
    'dlq',
    'resend',
    group,
    ...letterSelection(ids, conditions),
    ...flags({ 'to-topic': toTopic }),
  ],
  discard: (group: string, ids: readonly string[], conditions: LetterConditions): Args => [
    'dlq',
    'discard',
    group,
    ...letterSelection(ids, conditions),
  ],
  delayed: (topic: string, match: string, through: string): Args => [
    'delayed',
    'list',
    ...flags({ topic, match, through }),
  ],
  recall: (id: string, topic: string): Args => ['delayed', 'recall', id, ...flags({ topic })],
  transactions: (topic: string, state: string): Args => [
    'transaction',
    'list',
    ...flags({ topic, state }),
  ],
  decide: (word: 'commit' | 'rollback', id: string, topic: string): Args => [
    'transaction',
    word,
    id,
    ...flags({ topic }),
  ],
  resume: (id: string, topic: string): Args => [
    'transaction',
    'resume',
    ...(id ? [id] : []),
    ...flags({ topic, all: !id && !topic }),
  ],
};
