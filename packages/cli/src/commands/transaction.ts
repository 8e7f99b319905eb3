import { MqError } from '@raftmq/base';
import { type TransactionInfo } from '@raftmq/client';
import { type Command, JSON_OPTION, UsageError, printJson, printChange } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { printable, table, warnMissing } from '../output.js';

/** `raftmq transaction get`. */
export const transactionGetCommand: Command = {
  positionals: ['ID'],
  options: {
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
    body: { doc: 'also print the message body, if the transaction is still open' },
  },
  notes: [
    'ID is the message ID. Outcomes are kept for one day by default (setting transactionOutcomeMs).',
  ],
  run: async ({ positionals, options, output }) => {
    const found = await withAdmin(options, (admin) => admin.transactions.describe(positionals[0]!));
    if (options.flag('json'))
      return printJson(output, { transactions: found.map(transactionJson) });
    for (const transaction of found) {
      for (const line of describe(transaction, options.flag('body'))) output.data(line);
    }
    return 0;
  },
};

function describe(transaction: TransactionInfo, withBody: boolean): string[] {
  const { message, state } = transaction;
  const by = transaction.decidedByCheck ? ', in response to a transaction check' : '';
  const lines: [string, string | null][] = [
    ['transaction', transaction.transactionId],
    ['state', state],
    ['topic', `${transaction.topic} (broker group ${transaction.brokerGroup})`],
    ['sent by', transaction.clientId],
    ['stored', timeText(transaction.storedAtMs)],
    ['checked', `${transaction.checks} times`],
    ['next check', timeText(transaction.nextCheckAtMs)],
    ['parked', timeText(transaction.parkedAtMs)],
    ['decided', transaction.decidedAtMs === null ? null : timeText(transaction.decidedAtMs) + by],
    ['body', `${transaction.bodySizeBytes} bytes`],
    ['tag', message?.tag ?? null],
    ['keys', message?.keys.join(' ') ?? null],
    ...Object.entries(message?.userProperties ?? {}).map(([name, value]): [string, string] => [
      'property',
      `${name} = ${value}`,
    ]),
  ];
  const shown = lines.filter(([, value]) => value !== null && value !== '');
  const text = shown.map(([name, value]) => `${name.padEnd(12)} ${value}`);
  if (withBody && message !== null) text.push('', message.body.toString('utf8'));
  return text;
}

const LIMIT_MAX = 10_000;

/** `raftmq transaction list`. */
export const transactionListCommand: Command = {
  positionals: [],
  options: {
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
    topic: { value: 'TOPIC', doc: 'only transactions of this topic' },
    state: {
      value: 'STATE',
      doc: 'pending, parked, or all',
      choices: ['pending', 'parked', 'all'],
      default: 'all',
    },
    limit: { value: 'N', doc: 'maximum number of transactions per broker group', default: '100' },
  },
  run: async ({ options, output }) => {
    const state = options.choice('state', ['pending', 'parked', 'all']);
    const limit = options.integer('limit', 1, LIMIT_MAX);
    const filter = { topic: options.text('topic'), ...(state === 'all' ? {} : { state }) };
    const { transactions, missing } = await withAdmin(options, (admin) =>
      admin.transactions.list({ ...filter, limit }),
    );
    warnMissing(output, missing);
    if (options.flag('json'))
      return printJson(output, { transactions: transactions.map(transactionJson), missing });
    const rows = transactions.map((transaction) => [
      transaction.transactionId,
      transaction.topic,
      transaction.state,
      transaction.checks,
      timeText(transaction.storedAtMs),
      timeText(transaction.nextCheckAtMs ?? transaction.parkedAtMs),
      transaction.clientId,
      printable(transaction.keys?.join(' ') ?? '(not read)'),
    ]);
    const heads = [
      'ID',
      'TOPIC',
      'STATE',
      'CHECKS',
      'STORED',
      'NEXT CHECK / PARKED',
      'CLIENT',
      'KEYS',
    ];
    for (const line of table(heads, rows)) output.data(line);
    return 0;
  },
};

/** `raftmq transaction resume`. */
export const transactionResumeCommand: Command = {
  positionals: ['[ID]'],
  options: {
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
    topic: { value: 'TOPIC', doc: 'all parked transactions of this topic' },
    all: { doc: 'all parked transactions' },
  },
  notes: [
    'A transaction is parked when its checks are exhausted. Select one by its message ID, or several with --topic or --all.',
  ],
  run: async ({ positionals, options, output }) => {
    const [transactionId = ''] = positionals;
    const topic = options.text('topic');
    if (transactionId === '' && topic === '' && !options.flag('all')) {
      throw new UsageError('raftmq transaction resume needs ID, --topic TOPIC or --all');
    }
    const resumed = await withAdmin(options, (admin) =>
      admin.transactions.resume({ topic, transactionId }),
    );
    if (resumed === 0 && transactionId !== '') {
      throw new MqError('INVALID_TRANSACTION_ID', `no transaction ${transactionId} is parked`);
    }
    if (options.flag('json')) output.data(JSON.stringify({ resumed }));
    else output.data(`resumed checks for ${resumed} transactions`);
    return 0;
  },
};

/** `raftmq transaction commit`. */
export const transactionCommitCommand = decision('commit', 'its message is delivered');
/** `raftmq transaction rollback`. */
export const transactionRollbackCommand = decision('rollback', 'its message is never delivered');

function decision(word: 'commit' | 'rollback', effect: string): Command {
  return {
    positionals: ['ID'],
    options: {
      topic: { value: 'TOPIC', doc: 'the topic, if the ID is ambiguous' },
      ...(word === 'rollback' && YES_OPTION),
      ...ADMIN_OPTIONS,
      ...JSON_OPTION,
    },
    notes: [
      'The first decision is final. Check the outcome of the local transaction in the database of the producer before you decide.',
    ],
    run: ({ positionals, options, output }) =>
      withAdmin(options, async (admin) => {
        const id = positionals[0]!;
        const found = (await admin.transactions.describe(id)).filter(
          ({ topic }) => !options.has('topic') || topic === options.text('topic'),
        );
        const open = found.filter(({ decidedAtMs }) => decidedAtMs === null);
        const candidates = open.length > 0 ? open : found;
        // A send that was retried on another broker group stores one transaction twice.
        const names = new Set(candidates.map((one) => `${one.transactionId} --topic ${one.topic}`));
        if (names.size !== 1) {
          const reason =
            names.size === 0
              ? 'is not in that topic'
              : `may mean ${[...names].join(', or ')}; name one`;
          throw new MqError('INVALID_TRANSACTION_ID', `transaction ${id} ${reason}`);
        }
        const { transactionId, topic } = candidates[0]!;
        if (word === 'rollback')
          await confirm({ options, output }, `roll back transaction ${transactionId}`, () => [
            `its message of topic ${topic}`,
          ]);
        for (const one of candidates) await admin.transactions[word](one);
        const state = word === 'commit' ? 'committed' : 'rolled-back';
        printChange({ options, output }, `transaction ${transactionId} is ${state}: ${effect}`, {
          transactionId,
          topic,
          state,
        });
        return 0;
      }),
  };
}

/** Formats a time as ISO 8601, or returns '' for null. */
function timeText(timeMs: number | null): string {
  return timeMs === null ? '' : new Date(timeMs).toISOString();
}

/** A transaction for `--json`: the body as base64. */
function transactionJson({ message, ...transaction }: TransactionInfo): object {
  if (message === null) return transaction;
  const { body, ...rest } = message;
  return { ...transaction, message: { ...rest, bodyBase64: body.toString('base64') } };
}
