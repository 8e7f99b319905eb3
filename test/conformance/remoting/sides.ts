import { PushConsumer, Producer, ConsumeResult, type MessageView } from 'rocketmq-client-nodejs';
import { waitFor } from '@raftmq/base/testing';
import { type Running } from './java.js';

export type Kind = 'normal' | 'ordered' | 'delayed' | 'transactional';

/** The duration of the remoting protocol's delay level 2. */
export const DELAY_MS = 5_000;

/** A message as a listener got it. */
export interface Seen {
  readonly side: string;
  readonly topic: string;
  readonly n: number;
  readonly id: string;
  /** From 1. */
  readonly attempt: number;
  /** Whether the listener reported success. */
  readonly ok: boolean;
  /** Unix milliseconds. */
  readonly atMs: number;
  /** As {@link contentOf}. */
  readonly content: string;
}

/** The clients of one protocol. Topic and group have one name. */
export interface Side {
  readonly name: string;
  /**
   * Sends message `n` and returns its id. Messages with the same `n % 4` are ordered. Even-numbered
   * transactions commit and the others roll back; half of each are decided only by a check.
   */
  send(topic: string, kind: Kind, n: number): Promise<string>;
  /** From `failsFrom` on, the member fails the first attempt of messages whose number ends with 3. */
  join(name: string, kind: Kind, failsFrom: number): Promise<void>;
  leave(name: string): Promise<void>;
  seen(): readonly Seen[];
}

/** Every fifth body is so large that remoting producers compress it. */
const repeatsOf = (n: number): number => (n % 5 === 0 ? 1_000 : 1);

/** The content of message `n`. */
export function messageOf(n: number): { tag: string; keys: string[]; own: string; body: string } {
  const body = `bödy ${n}`.repeat(repeatsOf(n));
  return { tag: `tag${n % 3}`, keys: [`key${n}`, 'all'], own: `ü${n}`, body };
}

export function contentOf({ tag, keys, own, body }: ReturnType<typeof messageOf>): string {
  return [tag, keys.join(' '), own, body].join('|');
}

/** @param program `Crossed.java` */
export function remotingSide(program: Running): Side {
  let orders = 0;
  const order = async (...words: readonly (string | number)[]): Promise<string> => {
    const start = `RESPONSE ${++orders} `;
    program.writeLine([orders, ...words].join(' '));
    const line = await waitFor(
      () => program.lines.findLast((one) => one.startsWith(start)),
      words.join(' '),
    );
    if (line.includes('FAILED')) throw new Error(`${words.join(' ')}: ${line}`);
    return line.slice(start.length);
  };
  const seen: Seen[] = [];
  let read = 0;
  return {
    name: 'remoting',
    send: (topic, kind, n) => order('send', topic, kind, n, repeatsOf(n)),
    join: async (name, kind, failsFrom) => void (await order('join', name, kind, failsFrom)),
    leave: async (name) => void (await order('leave', name)),
    seen() {
      for (; read < program.lines.length; read++) {
        const [word, topic = '', n, id = '', attempt, ok, atMs, content = ''] =
          program.lines[read]!.split(' ');
        if (word !== 'GOT') continue;
        seen.push({
          side: 'remoting',
          topic,
          n: Number(n),
          id,
          attempt: Number(attempt),
          ok: ok === 'true',
          atMs: Number(atMs),
          content: Buffer.from(content, 'base64').toString(),
        });
      }
      return seen;
    },
  };
}

/** The official Node.js SDK, which takes a single address in `endpoints`. */
export async function v5Side(endpoints: string, topics: string[]): Promise<Side> {
  const COMMIT = 1;
  const ROLLBACK = 2;
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };
  const options = { endpoints, namespace: '', logger, requestTimeout: 30_000 };
  const numberOf = (view: MessageView): number => Number(view.properties.get('n'));
  const check = (view: MessageView): Promise<number> =>
    Promise.resolve(numberOf(view) % 2 === 0 ? COMMIT : ROLLBACK);
  const producer = new Producer({ ...options, topics, checker: { check } });
  await producer.startup();
  const members = new Map<string, PushConsumer>();
  const seen: Seen[] = [];
  return {
    name: 'v5',
    async send(topic, kind, n) {
      const { tag, keys, own, body } = messageOf(n);
      const message = {
        topic,
        tag,
        keys,
        properties: new Map(Object.entries({ n: String(n), own })),
        body: Buffer.from(body),
        ...(kind === 'ordered' ? { messageGroup: `group${n % 4}` } : {}),
        ...(kind === 'delayed' ? { deliveryTimestamp: new Date(Date.now() + DELAY_MS) } : {}),
      };
      if (kind !== 'transactional') return (await producer.send(message)).messageId;
      const transaction = producer.beginTransaction();
      const { messageId } = await producer.send(message, transaction);
      if (n % 4 < 2) await (n % 2 === 0 ? transaction.commit() : transaction.rollback());
      return messageId;
    },
    async join(name, _, failsFrom) {
      const consume = (view: MessageView): Promise<ConsumeResult> => {
        const n = numberOf(view);
        const attempt = view.deliveryAttempt ?? 0;
        const ok = n < failsFrom || n % 10 !== 3 || attempt > 1;
        const { topic, messageId: id, tag = '', keys } = view;
        const own = view.properties.get('own') ?? '';
        const content = contentOf({ tag, keys, own, body: view.body.toString() });
        seen.push({ side: 'v5', topic, n, id, attempt, ok, atMs: Date.now(), content });
        return Promise.resolve(ok ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE);
      };
      const member = new PushConsumer({
        ...options,
        consumerGroup: name,
        subscriptions: new Map([[name, '*']]),
        messageListener: { consume },
      });
      members.set(name, member);
      await member.startup();
    },
    leave: (name) => members.get(name)!.shutdown(),
    seen: () => seen,
  };
}
