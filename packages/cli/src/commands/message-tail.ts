import { type FoundMessage, type MissingBrokerGroup } from '@raftmq/client';
import { type Command, JSON_OPTION } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import {
  bodyPreview,
  FILTER_OPTIONS,
  messageJson,
  reportSkipped,
  timeText,
  totalSkipped,
} from '../message-text.js';
import { printable, warnMissing } from '../output.js';

const BODY_SIZE_MAX = 64 * 1024;
const PREVIEW_LENGTH = 200;

/** `raftmq message tail`. */
export const messageTailCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'topic' },
    ...FILTER_OPTIONS,
    last: { value: 'N', doc: 'start with this many existing messages', default: '10' },
    count: { value: 'N', doc: 'stop after this many messages; by default, run until Ctrl-C' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Each line shows the store time, broker group/queue/offset, message ID, tag, keys and the start of the body.',
  ],
  endsBySignal: true,
  run: ({ options, output, signal }) => {
    const topic = options.required('topic');
    const last = options.integer('last', 0, 64);
    let left = options.has('count') ? options.integer('count', 1, 1e9) : Infinity;
    return withAdmin(options, async (admin) => {
      const missing = new Map<string, MissingBrokerGroup>();
      let skipped = totalSkipped();
      const messages = admin.messages.tail({
        topic,
        last,
        tag: options.text('tag'),
        sql: options.text('sql'),
        body: options.text('body'),
        onSkipped: (more) => {
          if (!Object.values(skipped).some(Boolean))
            output.note('--body skips some messages; their numbers are printed at the end');
          skipped = totalSkipped(skipped, more);
        },
        maxBodyBytes: BODY_SIZE_MAX,
        signal,
        onWaiting: (brokerGroup, { message: reason }) => {
          missing.set(brokerGroup, { brokerGroup, reason });
          output.note(`waiting for ${brokerGroup}: ${reason}`);
        },
        onResumed: (brokerGroup) => missing.delete(brokerGroup),
      });
      for await (const message of messages) {
        output.data(options.flag('json') ? JSON.stringify(messageJson(message)) : lineOf(message));
        if (--left === 0 || output.isUnread === true) break;
      }
      reportSkipped(output, skipped);
      warnMissing(output, [...missing.values()]);
      return 0;
    });
  },
};

function lineOf(message: FoundMessage): string {
  const { storeTimestamp, brokerGroup, queueId, queueOffset, messageId, tag, keys } = message;
  const names = [messageId, tag, keys.join(',')].map((name) => printable(name) || '-');
  const place = `${brokerGroup}/${queueId}/${queueOffset}`;
  return [timeText(storeTimestamp), place, ...names, bodyPreview(message, PREVIEW_LENGTH)].join(
    '  ',
  );
}
