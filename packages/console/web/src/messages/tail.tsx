import { useEffect, useState, type ReactNode } from 'react';
import {
  call,
  Empty,
  Loading,
  Notice,
  PartialResult,
  statusOf,
  type Response,
} from '../ui/index.js';
import type { Filter } from './commands.js';
import { ListFooter } from './lists.js';
import { MessageTable, type Message } from './message-table.js';
import { addSkipped, NONE_SKIPPED, Skipped } from './skipped.js';
import { t } from './texts.js';

interface TailState {
  /** Newest first; null until the starting position is known. */
  readonly messages: readonly Message[] | null;
  readonly received: number;
  readonly skipped: number;
  readonly skippedBodies: typeof NONE_SKIPPED;
  readonly missing: Response<'GET /topics/:topic/messages'>['missing'];
  readonly error: Error | null;
}

const POLL_MS = 700;
const ROWS_MAX = 100;
/** A tail that is further behind than this jumps to the end, so that it stays live. */
const BEHIND_MAX = 500;
const START: TailState = {
  messages: null,
  received: 0,
  skipped: 0,
  skippedBodies: NONE_SKIPPED,
  missing: [],
  error: null,
};

function useTail({ topic, tag, sql, body }: Filter): TailState {
  const [state, setState] = useState(START);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    let isStopped = false;
    let cursor: string | undefined;
    setState(START);
    const poll = async (): Promise<void> => {
      try {
        const query = { order: 'tail', tag, sql, body, cursor, limit: 64 } as const;
        const page = await call('GET /topics/:topic/messages', { params: { topic }, query });
        if (isStopped) return;
        const skipped = page.remaining > BEHIND_MAX ? page.remaining : 0;
        cursor = skipped > 0 ? undefined : page.nextCursor;
        setState((old) => ({
          messages: [...[...page.messages].reverse(), ...(old.messages ?? [])].slice(0, ROWS_MAX),
          received: old.received + page.messages.length,
          skipped: old.skipped + skipped,
          skippedBodies: addSkipped(old.skippedBodies, page.skipped),
          missing: page.missing,
          error: null,
        }));
      } catch (error) {
        if (isStopped) return;
        setState((old) => ({ ...old, error: error as Error }));
        // Repeating a request that is wrong or forbidden cannot help.
        if ([400, 401, 403].includes(statusOf(error) ?? 0)) return;
      }
      timer = setTimeout(() => void poll(), POLL_MS);
    };
    void poll();
    return () => {
      isStopped = true;
      clearTimeout(timer);
    };
  }, [topic, tag, sql, body]);
  return state;
}

/** The messages of a topic as they arrive. */
export function Tail(filter: Filter): ReactNode {
  const { messages, received, skipped, skippedBodies, missing, error } = useTail(filter);
  const summary = [t('arrived', { count: received })];
  if (received > ROWS_MAX) summary.push(t('newestShown', { count: ROWS_MAX }));
  if (skipped > 0) summary.push(t('skipped', { count: skipped }));
  return (
    <>
      {error && <Notice tone="bad">{error.message}</Notice>}
      <PartialResult unavailable={missing} />
      <Skipped {...skippedBodies} />
      {messages === null ? (
        error === null && <Loading />
      ) : (
        <MessageTable
          messages={messages}
          empty={
            <Empty icon="play" tone="good" title={t('waiting')}>
              {t('waitingHelp', { topic: filter.topic })}
            </Empty>
          }
        />
      )}
      {received + skipped > 0 && <ListFooter summary={summary.join(' ')} />}
    </>
  );
}
