import { readFileSync } from 'node:fs';
import { errorText } from '@raftmq/base';
import {
  type AdminClient,
  type FoundMessage,
  Producer,
  type MessageInput,
  messageNotFound,
  type FoundMessages,
  type ListMessagesOptions,
  type MessageTrace,
  type ScanResult,
  type TraceEvent,
} from '@raftmq/client';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  UsageError,
  printJson,
} from '../command.js';
import {
  ADMIN_OPTIONS,
  CLIENT_OPTIONS,
  endpointsOf,
  securityOf,
  withAdmin,
} from '../connection.js';
import { MEMBER_OPTIONS, memberOf, noteOthers } from '../member-options.js';
import {
  bodyPreview,
  FILTER_OPTIONS,
  messageJson,
  messageLines,
  optionalTime,
  parseTime,
  reportSkipped,
  timeText,
  totalSkipped,
  warnUnsearched,
} from '../message-text.js';
import { printable, table, warnMissing, type Output } from '../output.js';

const DELAY_MS_MAX = 3_660 * 24 * 3_600_000;

/** `raftmq message send`. */
export const messageSendCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'topic' },
    body: { value: 'TEXT', doc: 'message body' },
    'body-file': {
      value: 'FILE',
      doc: 'read the body from a file, or from standard input if FILE is -',
    },
    tag: { value: 'TAG', doc: 'message tag' },
    key: { value: 'KEY', doc: 'a message key, for "raftmq message query"', multiple: true },
    property: { value: 'NAME=VALUE', doc: 'a user property', multiple: true },
    'message-group': { value: 'NAME', doc: 'message group, for topics of type FIFO' },
    delay: { value: 'DURATION', doc: 'delivery delay, for topics of type DELAY' },
    'lite-topic': { value: 'NAME', doc: 'lite topic, for topics of type LITE' },
    priority: { value: 'N', doc: 'priority, for topics of type PRIORITY' },
    transaction: {
      value: 'DECISION',
      doc: 'for topics of type TRANSACTION: commit, rollback, or open to leave it undecided',
    },
    ...CLIENT_OPTIONS,
    ...JSON_OPTION,
  },
  run: async ({ options, output }) => {
    const message = messageOf(options);
    const decision = options.has('transaction')
      ? options.choice('transaction', ['commit', 'rollback', 'open'])
      : null;
    const producer = new Producer({
      endpoints: await endpointsOf(options),
      ...securityOf(options),
      topics: [message.topic],
      ...(decision === null ? {} : { checker: { check: () => 'unknown' as const } }),
    });
    try {
      await producer.start();
      const transaction = decision === null ? undefined : producer.beginTransaction();
      const receipt = await producer.send(message, transaction);
      if (decision === 'commit' || decision === 'rollback') await transaction![decision]();
      if (options.flag('json')) output.data(JSON.stringify(receipt));
      else {
        const { messageId, topic, queueOffset, brokerName, recallHandle } = receipt;
        const place = queueOffset < 0 || decision !== null ? '' : `, queue offset ${queueOffset}`;
        const where = brokerName === '' ? '' : `, broker group ${brokerName}`;
        output.data(`${messageId} stored in topic ${topic}${where}${place}`);
        if (recallHandle !== '') output.data(`recall handle ${recallHandle}`);
      }
      return 0;
    } finally {
      await producer.close();
    }
  },
};

function messageOf(options: ParsedOptions): MessageInput {
  const topic = options.text('topic');
  if (topic === '') throw new UsageError('raftmq message send needs --topic');
  const file = options.text('body-file');
  if ((file === '') === !options.isFlag('body'))
    throw new UsageError('raftmq message send needs one of --body and --body-file');
  const properties = options.list('property').map((pair) => {
    const equals = pair.indexOf('=');
    if (equals <= 0) throw new UsageError(`--property is "${pair}"; it must be NAME=VALUE`);
    return [pair.slice(0, equals), pair.slice(equals + 1)] as const;
  });
  return {
    topic,
    body: file === '' ? options.text('body') : bodyOf(file),
    keys: options.list('key'),
    properties: Object.fromEntries(properties),
    ...(options.has('tag') ? { tag: options.text('tag') } : {}),
    ...(options.has('message-group') ? { messageGroup: options.text('message-group') } : {}),
    ...(options.has('lite-topic') ? { liteTopic: options.text('lite-topic') } : {}),
    ...(options.has('priority') ? { priority: options.integer('priority', 0, 2 ** 31 - 1) } : {}),
    ...(options.has('delay') ? { delayMs: options.durationMs('delay', 0, DELAY_MS_MAX) } : {}),
  };
}

function bodyOf(file: string): Buffer {
  try {
    return readFileSync(file === '-' ? 0 : file);
  } catch (error) {
    throw new UsageError(`cannot read --body-file ${file}: ${errorText(error)}`);
  }
}

/** `raftmq message get`. */
export const messageGetCommand: Command = {
  positionals: ['ID'],
  options: {
    topic: { value: 'NAME', doc: 'only in this topic' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Nothing is consumed. One ID can match several messages if the message was sent twice, delayed, or copied to a dead-letter queue. Exits with code 1 if there is no match.',
  ],
  run: async ({ positionals, options, output }) => {
    const id = positionals[0]!;
    const topic = options.text('topic');
    const found = await withAdmin(options, (admin) => admin.messages.findById(id, { topic }));
    if (found.messages.length === 0)
      throw messageNotFound({ messageId: id, topic, missingBytes: found.missingBytes });
    const { more, missingBytes, missing } = found;
    warnMissing(output, missing);
    if (more) output.note('more messages have this ID; use --topic, or raise maxQueryMessages');
    warnUnsearched(output, missingBytes);
    if (options.flag('json'))
      return printJson(output, { messages: found.messages.map(messageJson), missing });
    found.messages.forEach((message, i) => {
      if (i > 0) output.data('');
      for (const line of messageLines(message)) output.data(line);
    });
    return 0;
  },
};

const BODY_SIZE_MAX = 64 * 1024;
const PREVIEW_LENGTH = 60;
const COUNT_MAX = 10_000;
const SCANNED_PER_PAGE_MAX = 50_000;

/** `raftmq message query`. */
export const messageQueryCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'topic' },
    key: { value: 'KEY', doc: 'message key' },
    from: {
      value: 'TIME',
      doc: 'stored at or after: a time such as 2026-01-31T12:00:00Z, or an age such as 2h',
    },
    through: { value: 'TIME', doc: 'stored at or before' },
    count: { value: 'N', doc: 'maximum number of messages', default: '64' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  run: async ({ options, output }) => {
    const topic = options.text('topic');
    const key = options.text('key');
    if (topic === '' || key === '')
      throw new UsageError('raftmq message query needs --topic and --key');
    const fromMs = optionalTime(options, 'from');
    const throughMs = optionalTime(options, 'through');
    const found = await withAdmin(options, (admin) =>
      admin.messages.findByKey({
        topic,
        key,
        fromMs,
        throughMs,
        count: options.integer('count', 1, COUNT_MAX),
        maxBodyBytes: BODY_SIZE_MAX,
      }),
    );
    showMessages(found, options.flag('json'), output);
    if (found.messages.length === 0 && !output.isIncomplete)
      output.note(`no message of topic ${topic} has the key ${key}`);
    return 0;
  },
};

/** `raftmq message search`. */
export const messageSearchCommand: Command = {
  positionals: ['ID_OR_KEY'],
  options: {
    topic: { value: 'NAME', doc: 'only in this topic' },
    count: { value: 'N', doc: 'maximum number of messages', default: '64' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'A delayed message that is not due yet is found by its ID. To find it by key, use "raftmq delayed list --match KEY".',
  ],
  run: async ({ positionals, options, output }) => {
    const text = positionals[0]!;
    const count = options.integer('count', 1, COUNT_MAX);
    const found = await withAdmin(options, (admin) =>
      admin.messages.search({
        text,
        topic: options.text('topic'),
        count,
        maxBodyBytes: BODY_SIZE_MAX,
      }),
    );
    showMessages(found, options.flag('json'), output, true);
    if (found.messages.length === 0 && !output.isIncomplete)
      output.note(`no message has the ID or key ${printable(text)}`);
    return 0;
  },
};

/** Prints found messages as a table or as JSON. */
function showMessages(
  found: FoundMessages,
  json: boolean,
  output: Output,
  withTopic = false,
): void {
  const { messages, more, missingBytes, missing } = found;
  warnMissing(output, missing);
  if (json) {
    output.data(JSON.stringify({ ...found, messages: messages.map(messageJson) }));
  } else {
    const rows = messages.map((message) => [
      message.messageId === '' ? '-' : printable(message.messageId),
      ...(withTopic ? [message.topic] : []),
      message.brokerGroup,
      message.queueId,
      message.queueOffset,
      timeText(message.storeTimestamp),
      printable(message.tag),
      printable(message.keys.join(' ')),
      bodyPreview(message, PREVIEW_LENGTH),
    ]);
    const heads = [
      'MESSAGE ID',
      ...(withTopic ? ['TOPIC'] : []),
      'BROKER GROUP',
      'QUEUE',
      'OFFSET',
      'STORED',
      'TAG',
      'KEYS',
      'BODY',
    ];
    for (const line of table(heads, rows)) output.data(line);
    if (more) output.note('there are more messages; a larger --count shows them');
  }
  warnUnsearched(output, missingBytes);
}

/** `raftmq message list`. */
export const messageListCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'topic' },
    queue: { value: 'N', doc: 'only this queue, on each broker group that has it' },
    from: {
      value: 'POSITION',
      doc: 'an offset, a time such as 2026-01-31T12:00:00Z, an age such as 10m, or "newest"',
      default: '0',
    },
    through: { value: 'TIME', doc: 'stored at or before' },
    ...FILTER_OPTIONS,
    'max-scanned': {
      value: 'N',
      doc: 'with a filter: stop after examining about this many messages',
      default: '1000000',
    },
    cursor: {
      value: 'TEXT',
      doc: 'continue a filtered list where it stopped; repeat the other options',
    },
    count: { value: 'N', doc: 'maximum number of messages', default: '64' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Consumer offsets do not change. The broker setting maxQueryMessages (default 64) limits the messages per request.',
    `In --body, a name is a path such as items[0].sku, and $ is the whole body: "$ CONTAINS 'text'". Compressed bodies are searched too. Bodies above 256 KiB are skipped and counted.`,
  ],
  run: async ({ options, output }) => {
    const topic = options.text('topic');
    if (topic === '') throw new UsageError('raftmq message list needs --topic');
    const queue = options.has('queue') ? options.integer('queue', 0, 1023) : null;
    const isScan = ['through', 'tag', 'sql', 'body', 'cursor'].some((flag) => options.has(flag));
    const found = await withAdmin(options, (admin) =>
      isScan
        ? scan(admin, options, queue, output)
        : admin.messages.list({
            topic,
            ...(queue === null ? {} : { queueId: queue }),
            start: startOf(options.text('from')),
            count: options.integer('count', 1, COUNT_MAX),
            maxBodyBytes: BODY_SIZE_MAX,
          }),
    );
    showMessages(found, options.flag('json'), output);
    return 0;
  },
};

/** Reads pages until `--count` messages match, the range ends, or `--max-scanned` is reached. */
async function scan(
  admin: AdminClient,
  options: ParsedOptions,
  queueId: number | null,
  output: Output,
): Promise<FoundMessages & ScanResult> {
  const start = startOf(options.text('from'));
  const count = options.integer('count', 1, COUNT_MAX);
  const maxScanned = options.integer('max-scanned', 1, Number.MAX_SAFE_INTEGER);
  const query = {
    topic: options.text('topic'),
    queueId: queueId ?? undefined,
    tag: options.text('tag'),
    sql: options.text('sql'),
    body: options.text('body'),
    order: start.kind === 'newest' ? ('newest' as const) : ('oldest' as const),
    offset: start.kind === 'offset' ? start.value : undefined,
    fromMs: start.kind === 'time' ? start.value : undefined,
    throughMs: optionalTime(options, 'through'),
    maxBodyBytes: BODY_SIZE_MAX,
  };
  const messages: FoundMessage[] = [];
  let scanned = 0;
  let skipped = totalSkipped();
  let page: ScanResult | undefined;
  do {
    page = await admin.messages.scan({
      ...query,
      count: count - messages.length,
      maxScanned: Math.min(maxScanned - scanned, SCANNED_PER_PAGE_MAX),
      cursor: page?.cursor ?? (options.text('cursor') || undefined),
    });
    messages.push(...page.messages);
    scanned += page.scanned;
    skipped = totalSkipped(skipped, page.skipped);
  } while (page.remaining > 0 && messages.length < count && scanned < maxScanned);
  const { remaining, missing, cursor } = page;
  if (remaining > 0)
    output.note(
      `stopped after ${scanned} of ${scanned + remaining} messages; to continue, add --cursor ${cursor}`,
    );
  else if (query.body !== '') output.note(`examined ${scanned} of ${scanned} messages`);
  reportSkipped(output, skipped);
  if (messages.length === 0 && scanned > 0 && query.sql !== '' && query.body === '')
    output.note('--sql reads only properties; to search the fields of JSON bodies, use --body');
  if (start.kind === 'newest') messages.reverse();
  messages.sort((a, b) => a.storeTimestamp - b.storeTimestamp);
  return {
    messages,
    more: remaining > 0 && messages.length >= count,
    missingBytes: 0,
    missing,
    scanned,
    remaining,
    skipped,
    cursor,
  };
}

function startOf(text: string): ListMessagesOptions['start'] {
  if (text === 'newest') return { kind: 'newest' };
  if (/^\d+$/.test(text)) return { kind: 'offset', value: Number(text) };
  return { kind: 'time', value: parseTime('from', text, Date.now()) };
}

/** `raftmq message trace`. */
export const messageTraceCommand: Command = {
  positionals: ['ID'],
  options: {
    topic: { value: 'NAME', doc: 'only in this topic' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The trace is read from the commit log, so it needs no client configuration and is available as long as the message is retained. Automatic lease renewals are not shown.',
  ],
  run: async ({ positionals, options, output }) => {
    const traces = await withAdmin(options, (admin) =>
      admin.messages.trace(positionals[0]!, { topic: options.text('topic') }),
    );
    warnMissing(output, traces[0]!.missing);
    warnUnsearched(output, Math.max(...traces.map((trace) => trace.missingBytes)));
    if (options.flag('json')) return printJson(output, { traces: traces.map(traceJson) });
    traces.forEach((trace, i) => {
      if (i > 0) output.data('');
      show(trace, output);
    });
    return 0;
  },
};

function traceJson(trace: MessageTrace): object {
  return { ...trace, message: messageJson(trace.message) };
}

function show({ message, events, groups, complete }: MessageTrace, output: Output): void {
  for (const line of messageLines(message)) output.data(line);
  output.data('');
  const { bornTimestamp, bornHost, storeTimestamp, storeHost, entryTerm } = message;
  const role = entryTerm === 0 ? '' : `, leader of term ${entryTerm}`;
  const rows = [
    [timeText(bornTimestamp), 'BORN', '', '', `at ${printable(bornHost)}`],
    [timeText(storeTimestamp), 'STORED', '', '', `by ${storeHost}${role}`],
    ...events.map((event) => [
      timeText(event.timestamp),
      printable(event.what),
      printable(event.group),
      event.what === 'DELIVERED' ? String(event.attempt) : '',
      detailOf(event),
    ]),
  ];
  for (const line of table(['TIME', 'WHAT', 'GROUP', 'ATTEMPT', 'DETAIL'], rows)) output.data(line);
  if (groups.length > 0) {
    output.data('');
    const lines = table(
      ['GROUP', 'STATUS'],
      groups.map(({ group, status }) => [printable(group), status]),
    );
    for (const line of lines) output.data(line);
  }
  if (!complete)
    output.note('the trace reached the scan limit (maxTraceScanBytes): later events are missing');
}

function detailOf({ what, clientId, invisibleMs, leaseId, timestamp }: TraceEvent): string {
  const until = `until ${timeText(timestamp + invisibleMs)}`;
  switch (what) {
    case 'DELIVERED':
      return `to ${printable(clientId)}, leased ${until}`;
    case 'INVISIBLE_CHANGED':
      return `hidden ${until}, lease ${leaseId}`;
    case 'ACKED':
      return `lease ${leaseId}`;
    case 'DEAD_LETTERED':
      return 'copied to the dead-letter queue';
    default:
      return '';
  }
}

/** `raftmq message verify`. */
export const messageVerifyCommand: Command = {
  positionals: ['ID'],
  options: {
    ...MEMBER_OPTIONS,
    topic: { value: 'NAME', doc: 'only in this topic' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    "The consumer's listener really runs, including its side effects. Offsets and delivery attempts do not change.",
    'Exits with code 1 if the listener fails or the consumer does not respond.',
  ],
  run: async ({ positionals, options, output }) => {
    const messageId = positionals[0]!;
    const input = { ...memberOf(options), messageId, topic: options.text('topic') };
    const verified = await withAdmin(options, (admin) => admin.clients.verifyMessage(input));
    const { clientId, consumed, reason } = verified;
    if (options.flag('json')) {
      output.data(
        JSON.stringify({ messageId, group: input.consumerGroup, clientId, consumed, reason }),
      );
    } else {
      const words = reason === '' ? '' : `: ${printable(reason)}`;
      output.data(`client ${clientId} ${consumed ? 'consumed the message' : `failed${words}`}`);
      noteOthers(output, verified);
    }
    return consumed ? 0 : 1;
  },
};
