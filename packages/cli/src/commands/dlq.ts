import { setTimeout as pause } from 'node:timers/promises';
import {
  type DeadLetterInfo,
  type DeadLetterRef,
  type DeadLetterSelection,
  type AdminClient,
  type ListDeadLettersOptions,
} from '@raftmq/client';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  printJson,
  UsageError,
  type OptionTable,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { optionalTime, timeText } from '../message-text.js';
import { printable, table, warnMissing, type Output } from '../output.js';

/** Selects dead letters. */
const FILTER_OPTION: OptionTable = {
  filter: {
    value: 'KEY=VALUE',
    doc: 'match a message property, or topic, tag, key or reason; all filters must match',
    multiple: true,
  },
  reason: { value: 'TEXT', doc: 'only this reason, as "raftmq dlq counts --group GROUP" shows it' },
  from: {
    value: 'TIME',
    doc: 'dead-lettered at or after: a time such as 2026-01-31T12:00:00Z, or an age such as 2h',
  },
  through: { value: 'TIME', doc: 'dead-lettered at or before' },
  'broker-group': { value: 'NAME', doc: 'only on this broker group' },
};

/** The conditions that the brokers evaluate. */
function brokerSelection(options: ParsedOptions): Omit<ListDeadLettersOptions, 'consumerGroup'> {
  return {
    brokerGroup: options.text('broker-group') || undefined,
    reason: options.text('reason'),
    fromMs: optionalTime(options, 'from'),
    throughMs: optionalTime(options, 'through'),
  };
}

/** `raftmq dlq counts`. */
export const dlqCountsCommand: Command = {
  positionals: [],
  options: {
    group: { value: 'NAME', doc: "count this consumer group's waiting dead letters by reason" },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'A dead letter is waiting until it is resent or discarded. Consumer groups without dead letters are left out.',
  ],
  run: ({ options, output }) =>
    withAdmin(options, async (admin) => {
      const group = options.text('group');
      const counts = await (group === ''
        ? admin.deadLetters.counts()
        : admin.deadLetters.reasons(group));
      warnMissing(output, counts.missing);
      if (options.flag('json')) return printJson(output, counts);
      const lines =
        'groups' in counts
          ? table(
              ['GROUP', 'WAITING', 'TOTAL', 'OLDEST WAITING', 'NEWEST'],
              counts.groups.map((one) => [
                one.consumerGroup,
                one.waiting,
                one.total,
                timeText(one.oldestWaitingMs ?? 0),
                timeText(one.newestMs ?? 0),
              ]),
            )
          : table(
              ['REASON', 'TOPIC', 'WAITING', 'OLDEST', 'NEWEST'],
              counts.reasons.map((one) => [
                printable(one.reason),
                printable(one.originTopic),
                one.count,
                timeText(one.oldestMs),
                timeText(one.newestMs),
              ]),
            );
      for (const line of lines) output.data(line);
      if ('uncounted' in counts && counts.uncounted > 0)
        output.note(`${counts.uncounted} more dead letters were not counted`);
      return 0;
    }),
};

/** @throws UsageError for a filter without "=" */
function letterFilter(options: ParsedOptions): (letter: DeadLetterInfo) => boolean {
  const tests = options.list('filter').map((text) => {
    const at = text.indexOf('=');
    if (at <= 0) throw new UsageError(`--filter is "${text}"; it must be KEY=VALUE`);
    return testOf(text.slice(0, at), text.slice(at + 1));
  });
  return (letter) => tests.every((test) => test(letter));
}

function testOf(name: string, value: string): (letter: DeadLetterInfo) => boolean {
  return (letter) => {
    // A user property takes precedence over a built-in key of the same name.
    if (Object.hasOwn(letter.properties, name)) return letter.properties[name] === value;
    if (name === 'topic') return letter.originTopic === value;
    if (name === 'tag') return letter.tag === value;
    if (name === 'key') return letter.keys.includes(value);
    return name === 'reason' && letter.reason === value;
  };
}

/** `raftmq dlq list`. */
export const dlqListCommand: Command = {
  positionals: ['GROUP'],
  options: {
    ...FILTER_OPTION,
    waiting: { doc: 'only messages that have not been resent or discarded' },
    limit: { value: 'N', doc: 'maximum number of messages', default: '1000' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: ['To read the message bodies, subscribe to the topic %DLQ%GROUP.'],
  endsBySignal: true,
  run: async ({ positionals, options, output, signal }) => {
    const group = positionals[0]!;
    const matches = letterFilter(options);
    const limit = options.integer('limit', 1, 10_000_000);
    const letters: DeadLetterInfo[] = [];
    let more = false;
    await withAdmin(options, async (admin) => {
      for await (const letter of admin.deadLetters.list({
        consumerGroup: group,
        ...brokerSelection(options),
      })) {
        if (signal.aborted) return;
        if (!matches(letter) || (options.flag('waiting') && stateOf(letter) !== 'waiting'))
          continue;
        if (letters.length === limit) {
          more = true;
          return;
        }
        letters.push(letter);
      }
    });
    if (options.flag('json')) output.data(JSON.stringify({ group, letters, more }));
    else for (const line of table(HEADS, letters.map(row))) output.data(line);
    if (more) output.note(`there are more; --limit ${limit * 10} shows them`);
    return signal.aborted ? 1 : 0;
  },
};

const HEADS = ['ID', 'BROKER GROUP', 'LETTER', 'FROM', 'ATTEMPTS', 'LAST', 'STATE', 'REASON'];

function stateOf({ resent, discarded }: DeadLetterInfo): 'waiting' | 'resent' | 'discarded' {
  return discarded ? 'discarded' : resent ? 'resent' : 'waiting';
}

function row(letter: DeadLetterInfo): (string | number)[] {
  const { originTopic, originQueueId, originQueueOffset, lastDeliveryMs } = letter;
  return [
    printable(letter.messageId),
    letter.brokerGroup,
    letter.queueOffset,
    originQueueOffset < 0 ? originTopic : `${originTopic} ${originQueueId}/${originQueueOffset}`,
    letter.attempts,
    lastDeliveryMs === 0 ? '-' : new Date(lastDeliveryMs).toISOString(),
    stateOf(letter),
    printable(letter.reason),
  ];
}

/** The number of dead letters per request, unless `--rate` requires fewer. */
const BATCH_MAX = 64;
const PROGRESS_EVERY_MS = 1_000;

/** `raftmq dlq resend`. */
export const dlqResendCommand: Command = {
  positionals: ['GROUP'],
  options: {
    id: { value: 'ID', doc: 'resend the message with this ID', multiple: true },
    ...FILTER_OPTION,
    all: { doc: 'resend all dead letters' },
    'to-topic': { doc: 'resend to the original topics, for all their consumer groups' },
    rate: { value: 'N', doc: 'maximum messages per second' },
    'dry-run': { doc: 'count the messages without resending them' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Only GROUP receives the messages, through its topic %RETRY%GROUP and with a full set of attempts. Pull consumers do not read that topic, and messages of LITE topics cannot use it: add --to-topic for them.',
    'Each message is resent only once. A second run resends new dead letters and those that failed.',
  ],
  endsBySignal: true,
  run: async ({ positionals, options, output, signal }) => {
    const group = positionals[0]!;
    const wanted = selection(options);
    const rate = options.has('rate') ? options.integer('rate', 1, 1_000_000) : Infinity;
    const counts = await withAdmin(options, (admin) => {
      const target = { consumerGroup: group, toTopic: options.flag('to-topic') };
      const resend = new Resend(admin, target, rate, options.flag('dry-run'), output, signal);
      return resend.run(brokerSelection(options), wanted);
    });
    const done = options.flag('dry-run') ? 'would be sent again' : 'sent again';
    if (options.flag('json')) output.data(JSON.stringify({ group, ...counts }));
    else {
      const { sent, sentBefore, failed } = counts;
      const sentence = `${sent} ${done}, ${sentBefore} had been sent before, ${failed} failed`;
      output.data(sentence);
    }
    if (counts.matched === 0) output.note(`no dead letter of group ${group} matches`);
    return counts.failed > 0 || signal.aborted ? 1 : 0;
  },
};

/** The selection is kept in memory until it is confirmed. */
const DISCARD_MAX = 1_000_000;
const PREVIEW_ROWS = 10;

const lettersText = (count: number): string => `${count} dead letter${count === 1 ? '' : 's'}`;

/** `raftmq dlq discard`. */
export const dlqDiscardCommand: Command = {
  positionals: ['GROUP'],
  options: {
    id: { value: 'ID', doc: 'discard the dead letters with this message ID', multiple: true },
    ...FILTER_OPTION,
    all: { doc: 'discard all waiting dead letters' },
    'dry-run': { doc: 'show the dead letters without discarding them' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The command lists the selection, asks you to confirm it, and discards exactly those dead letters. You cannot undo this.',
    'A discarded dead letter no longer counts as waiting, and cannot be resent. It stays readable in the topic %DLQ%GROUP until retention deletes it.',
  ],
  run: ({ positionals, options, output }) => {
    const group = positionals[0]!;
    const wanted = selection(options);
    return withAdmin(options, async (admin) => {
      const letters = await selectWaiting(admin, group, wanted, { options, output });
      const what = `${lettersText(letters.length)} of group ${group}`;
      const print = (fields: object, text: string): void =>
        output.data(
          options.flag('json')
            ? JSON.stringify({ group, matched: letters.length, ...fields })
            : text,
        );
      if (options.flag('dry-run')) {
        print({ dryRun: true }, `${what} would be discarded`);
        return 0;
      }
      if (letters.length > 0) await confirm({ options, output }, `discard ${what}`);
      const result = await admin.deadLetters.discard(group, letters);
      const { discarded, discardedBefore, failures } = result;
      for (const { messageId, message } of failures)
        output.note(`${printable(messageId)}: ${message}`);
      print(result, `${discarded + discardedBefore} discarded, ${failures.length} failed`);
      return failures.length > 0 ? 1 : 0;
    });
  },
};

/**
 * Collects the waiting dead letters of a selection, and prints the first of them.
 * @throws UsageError if there are too many, or an `--id` is neither waiting nor discarded
 */
async function selectWaiting(
  admin: AdminClient,
  consumerGroup: string,
  wanted: (letter: DeadLetterInfo) => boolean,
  { options, output }: { readonly options: ParsedOptions; readonly output: Output },
): Promise<readonly DeadLetterRef[]> {
  const absent = new Set(options.list('id'));
  const query = { consumerGroup, ...brokerSelection(options), waitingOnly: absent.size === 0 };
  const letters: DeadLetterRef[] = [];
  const rows: (string | number)[][] = [];
  for await (const letter of admin.deadLetters.list(query)) {
    if (letter.resent || !wanted(letter)) continue;
    const { brokerGroup, queueOffset, messageId } = letter;
    absent.delete(messageId);
    if (letter.discarded) continue;
    if (letters.push({ brokerGroup, queueOffset, messageId }) > DISCARD_MAX)
      throw new UsageError(
        `nothing was changed: more than ${DISCARD_MAX} dead letters match; select fewer with --through`,
      );
    if (rows.length < PREVIEW_ROWS) rows.push(row(letter));
  }
  if (absent.size > 0)
    throw new UsageError(
      `nothing was changed: no waiting dead letter matches --id ${[...absent].join(', ')}; see "raftmq dlq list ${consumerGroup}"`,
    );
  if (rows.length === 0) output.note(`no waiting dead letter of group ${consumerGroup} matches`);
  else for (const line of table(HEADS, rows)) output.note(line);
  if (letters.length > rows.length) output.note(`and ${letters.length - rows.length} more`);
  return letters;
}

function selection(options: ParsedOptions): (letter: DeadLetterInfo) => boolean {
  const ids = new Set(options.list('id'));
  const filters = options.list('filter').length;
  const selectorCount = Number(ids.size > 0) + Number(filters > 0) + Number(options.flag('all'));
  const hasCondition = ['reason', 'from', 'through'].some((flag) => options.text(flag) !== '');
  if (selectorCount > 1 || (selectorCount === 0 && !hasCondition))
    throw new UsageError(
      'select the messages with one of --id ID, --filter KEY=VALUE, or --all, or with --reason, --from and --through',
    );
  if (ids.size > 0) return (letter) => ids.has(letter.messageId);
  return letterFilter(options);
}

interface ResendTarget {
  readonly consumerGroup: string;
  readonly toTopic: boolean;
}

interface ResendCounts {
  matched: number;
  sent: number;
  sentBefore: number;
  failed: number;
}

/** Resends a group's dead letters in rate-limited batches, and prints the progress. */
class Resend {
  readonly #admin: AdminClient;
  readonly #target: ResendTarget;
  readonly #rate: number;
  readonly #dryRun: boolean;
  readonly #output: Output;
  readonly #signal: AbortSignal;
  readonly #startedAtMs = performance.now();
  readonly #counts: ResendCounts = { matched: 0, sent: 0, sentBefore: 0, failed: 0 };
  #reportedAtMs = performance.now();
  #paced = 0;

  constructor(
    admin: AdminClient,
    target: ResendTarget,
    rate: number,
    dryRun: boolean,
    output: Output,
    signal: AbortSignal,
  ) {
    this.#admin = admin;
    this.#target = target;
    this.#rate = rate;
    this.#dryRun = dryRun;
    this.#output = output;
    this.#signal = signal;
  }

  async run(
    conditions: DeadLetterSelection,
    wanted: (letter: DeadLetterInfo) => boolean,
  ): Promise<ResendCounts> {
    const batchMax = Math.max(1, Math.min(BATCH_MAX, Math.floor(this.#rate / 10)));
    let batch: DeadLetterInfo[] = [];
    let discarded = 0;
    for await (const letter of this.#admin.deadLetters.list({ ...this.#target, ...conditions })) {
      if (this.#signal.aborted) break;
      if (!wanted(letter)) continue;
      if (letter.discarded) {
        discarded++;
        continue;
      }
      this.#counts.matched++;
      if (letter.resent) {
        this.#counts.sentBefore++;
        continue;
      }
      if (
        batch.length === batchMax ||
        (batch[0]?.brokerGroup ?? letter.brokerGroup) !== letter.brokerGroup
      ) {
        await this.#send(batch);
        batch = [];
      }
      batch.push(letter);
    }
    if (batch.length > 0 && !this.#signal.aborted) await this.#send(batch);
    if (discarded > 0)
      this.#output.note(`skipped ${lettersText(discarded)} that had been discarded`);
    return this.#counts;
  }

  async #send(batch: readonly DeadLetterInfo[]): Promise<void> {
    await this.#pace(batch.length);
    const counts = this.#counts;
    if (this.#dryRun) counts.sent += batch.length;
    else {
      const outcomes = await this.#admin.deadLetters.resend({
        brokerGroup: batch[0]!.brokerGroup,
        ...this.#target,
        offsets: batch.map((letter) => letter.queueOffset),
      });
      outcomes.forEach(({ error, sent }, i) => {
        if (error === null && sent) counts.sent++;
        else if (error === null) counts.sentBefore++;
        else {
          counts.failed++;
          this.#output.note(`${batch[i]!.messageId}: ${error.code}: ${error.message}`);
        }
      });
    }
    const nowMs = performance.now();
    if (nowMs - this.#reportedAtMs < PROGRESS_EVERY_MS) return;
    this.#reportedAtMs = nowMs;
    this.#output.note(`${counts.sent} sent again so far, ${counts.failed} failed`);
  }

  /** Waits until the rate limit allows `count` more messages. */
  async #pace(count: number): Promise<void> {
    const dueMs = this.#startedAtMs + (this.#paced / this.#rate) * 1000;
    this.#paced += count;
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await pause(waitMs, undefined, { signal: this.#signal }).catch(() => undefined);
  }
}
