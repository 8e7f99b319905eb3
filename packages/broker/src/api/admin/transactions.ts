import { onTopic, onSome } from '@raftmq/auth';
import { MqError, Slicer } from '@raftmq/base';
import {
  decodeStoredMessage,
  isBlank,
  propertyName,
  storedProperty,
  transactionSource,
  type ClockCorrections,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { type TransactionFilter, type TransactionStatus } from '../../messaging.js';
import { operations } from './operation.js';

const LIST_DEFAULT = 100;
const LIST_MAX = 10_000;
/** Keys are stored only in the half messages, which a list reads from disk up to these limits. */
const KEY_READS_MAX = { messages: 500, sizeBytes: 4 * 1024 * 1024 } as const;

export const TRANSACTION_OPERATIONS = operations({
  GetTransaction: {
    // The handler checks the topics of what it finds.
    permission: () => [onSome('Topic', 'Get')],
    audit: null,
    handle: async (
      { messaging: { transactions, clockCorrections } },
      { transactionId },
      caller,
    ) => {
      if (isBlank(transactionId)) throw unknownTransaction(transactionId);
      const found = await transactions.find(transactionId);
      const statuses = found.filter(({ topic }) => caller.may(onTopic(topic, 'Get')));
      if (statuses.length === 0) throw unknownTransaction(transactionId);
      return {
        transactions: await Promise.all(
          statuses.map(async (status) => {
            const record = await transactions.message(status.topic, status.transactionId);
            return {
              ...wireStatus(status, clockCorrections),
              message: record === null ? null : wireMessage(record),
            };
          }),
        ),
      };
    },
  },
  ListTransactions: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: async ({ messaging: { transactions, clockCorrections }, clock }, request) => {
      const slicer = new Slicer(clock);
      const list = await slicer.map(transactions.list(checkFilter(request)), (status) =>
        wireStatus(status, clockCorrections),
      );
      let leftBytes = KEY_READS_MAX.sizeBytes;
      for (const [i, one] of list.slice(0, KEY_READS_MAX.messages).entries()) {
        if (one.bodySizeBytes > leftBytes) continue;
        if (slicer.isDue) await slicer.pause();
        const record = await transactions.message(one.topic, one.transactionId);
        if (record === null) continue;
        leftBytes -= record.length;
        list[i] = { ...one, keys: storedProperty(record, propertyName.KEYS) ?? '', keysRead: true };
      }
      return { transactions: list };
    },
  },
  ResumeTransactions: {
    // A commit makes messages appear in the topic.
    permission: ({ topic }) => [onTopic(topic, 'Update'), onTopic(topic, 'Pub')],
    audit: ({ topic, transactionId }, response) => ({
      resource: `Topic:${topic || '*'}`,
      details: { transactionId, resumed: response?.count },
    }),
    handle: async ({ messaging: { transactions } }, { topic, transactionId }) => ({
      count: await transactions.resume(orNull(topic), orNull(transactionId)),
    }),
  },
  DecideTransaction: {
    // A commit makes messages appear in the topic.
    permission: ({ topic }) => [onTopic(topic, 'Update'), onTopic(topic, 'Pub')],
    audit: ({ topic, transactionId, commit }) => ({
      resource: `Topic:${topic || '*'}`,
      details: { transactionId, commit },
    }),
    handle: async ({ messaging: { transactions }, logger }, { topic, transactionId, commit }) => {
      await transactions.end(topic, transactionId, commit, transactionSource.UNSPECIFIED);
      logger.info({ topic, transactionId, commit }, 'transaction decided by an operator');
    },
  },
});

function checkFilter({
  topic,
  state,
  countMax,
}: adminProto.ListTransactionsRequest): TransactionFilter {
  if (state !== '' && state !== 'pending' && state !== 'parked') {
    throw new MqError(
      'BAD_REQUEST',
      `transactions with the state "${state}" cannot be listed; use pending or parked, or "raftmq transaction get" for a finished transaction`,
    );
  }
  if (countMax < 0 || countMax > LIST_MAX) {
    throw new MqError(
      'BAD_REQUEST',
      `1 to ${LIST_MAX} transactions can be listed, not ${countMax}`,
    );
  }
  return {
    topic: orNull(topic),
    state: state === '' ? null : state,
    countMax: countMax === 0 ? LIST_DEFAULT : countMax,
  };
}

function wireStatus(
  status: TransactionStatus,
  corrections: ClockCorrections,
): adminProto.Transaction {
  return {
    ...status,
    message: null,
    keys: '',
    keysRead: false,
    storedAtMs: corrections.toWallMs(status.storedAtMs),
    nextCheckAtMs: corrections.toWallMs(status.nextCheckAtMs ?? 0),
    parkedAtMs: corrections.toWallMs(status.parkedAtMs ?? 0),
    decidedAtMs: corrections.toWallMs(status.decidedAtMs ?? 0),
  };
}

function wireMessage(record: Buffer): adminProto.TransactionMessage {
  const message = decodeStoredMessage(record);
  const { userProperties, bornHost, body, keys } = message;
  const properties: [string, string][] = [];
  for (let i = 0; i < userProperties.length; i += 2) {
    properties.push([userProperties[i]!, userProperties[i + 1]!]);
  }
  return {
    tag: message.tag ?? '',
    keys,
    userProperties: Object.fromEntries(properties),
    messageGroup: message.messageGroup ?? '',
    bornTimestampMs: message.bornTimestampMs,
    bornHost,
    body,
  };
}

function orNull(text: string): string | null {
  return text === '' ? null : text;
}

function unknownTransaction(id: string): MqError {
  return new MqError(
    'INVALID_TRANSACTION_ID',
    `no transaction ${JSON.stringify(id)} is known; outcomes are kept for a while only (setting transactionOutcomeMs)`,
  );
}
