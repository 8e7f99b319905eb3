import { type FoundMessage, type SkippedBodies } from '@raftmq/client';
import { type OptionTable, type ParsedOptions, UsageError } from './command.js';
import { printable, warnIncomplete, type Output } from './output.js';
import { timeOf } from './times.js';

/** `2026-01-31T12:00:00.123Z`; `-` for 0. */
export function timeText(timestampMs: number): string {
  return timestampMs === 0 ? '-' : new Date(timestampMs).toISOString();
}

/**
 * Parses the value of a time flag; see {@link timeOf}.
 *
 * @throws UsageError if the value is invalid
 */
export function parseTime(flag: string, text: string, nowMs: number): number {
  const timestampMs = timeOf(text, nowMs);
  if (timestampMs !== null) return timestampMs;
  throw new UsageError(
    `--${flag} is "${text}"; it must be a time such as 2026-01-31T12:00:00Z, or an age such as 10m, 2h or 1d`,
  );
}

/** A body as text when it is UTF-8, else as Base64. */
function bodyText(body: Buffer): { readonly text: string | null; readonly base64: string } {
  try {
    return { text: new TextDecoder('utf-8', { fatal: true }).decode(body), base64: '' };
  } catch {
    return { text: null, base64: body.toString('base64') };
  }
}

/** The beginning of a body for one line of a table. */
export function bodyPreview(message: FoundMessage, length: number): string {
  const { text } = bodyText(message.body);
  if (text === null) return `(${message.bodySize} bytes)`;
  const line = printable(text);
  return line.length > length || !message.bodyComplete ? `${line.slice(0, length)}…` : line;
}

/** Converts a message for `--json`. */
export function messageJson(message: FoundMessage): object {
  const { body, ...fields } = message;
  const { text, base64 } = bodyText(body);
  return { ...fields, ...(text === null ? { bodyBase64: base64 } : { body: text }) };
}

/** Formats a message as lines of field names and values. */
export function messageLines(message: FoundMessage): readonly string[] {
  const { text, base64 } = bodyText(message.body);
  const placed = message.state === 'VISIBLE' || message.state === 'HIDDEN';
  const rows: (readonly [string, string])[] = [
    ['message id', message.messageId],
    ['offset id', message.offsetMessageId],
    ['state', STATES[message.state] ?? message.state],
    ['topic', message.topic],
    [
      'location',
      placed
        ? `broker group ${message.brokerGroup}, queue ${message.queueId}, offset ${message.queueOffset}, position ${message.position}`
        : `broker group ${message.brokerGroup}, position ${message.position}`,
    ],
    ['born', `${timeText(message.bornTimestamp)} at ${message.bornHost}`],
    ['stored', `${timeText(message.storeTimestamp)} at ${message.storeHost}`],
  ];
  if (message.dueTimestamp > 0) rows.push(['delivery time', timeText(message.dueTimestamp)]);
  if (message.tag !== '') rows.push(['tag', message.tag]);
  if (message.keys.length > 0) rows.push(['keys', message.keys.join(', ')]);
  if (message.messageGroup !== '') rows.push(['message group', message.messageGroup]);
  for (const [name, value] of Object.entries(message.userProperties))
    rows.push([`property ${name}`, value]);
  const cut = message.bodyComplete || message.body.length === 0 ? '' : ', truncated';
  rows.push([`body`, `${message.bodySize} bytes${cut}${text === null ? ', Base64' : ''}`]);
  const width = Math.max(...rows.map(([name]) => printable(name).length));
  const lines = rows.map(
    ([name, value]) => `${printable(name).padEnd(width)}  ${printable(value)}`,
  );
  if (message.body.length > 0) lines.push('', printable(text ?? base64));
  return lines;
}

const STATES: Readonly<Record<string, string>> = {
  VISIBLE: 'in its queue',
  HIDDEN: 'not in a queue: its topic was deleted or purged, or its retention expired',
  TIMER: 'delayed: not due yet',
  TIMER_OVER: 'delayed: delivered or recalled',
  HALF: 'half message: its transaction is pending',
  HALF_OVER: 'half message: its transaction was committed or rolled back',
};

/** {@link warnIncomplete} for a search that skipped a part of the log. */
export function warnUnsearched(output: Output, missingBytes: number): void {
  if (missingBytes === 0) return;
  warnIncomplete(output, [
    `${missingBytes} bytes of the log could not be searched: the message index is being rebuilt or an archive file is unavailable; try again later, or run "raftmq doctor"`,
  ]);
}

/** Parses a time flag that may be absent. @throws UsageError if the value is invalid */
export function optionalTime(options: ParsedOptions, flag: string): number | undefined {
  return options.has(flag) ? parseTime(flag, options.text(flag), Date.now()) : undefined;
}

/** The flags that filter the messages of a topic. */
export const FILTER_OPTIONS: OptionTable = {
  tag: { value: 'EXPRESSION', doc: 'only messages with one of these tags, such as "a || b"' },
  sql: { value: 'EXPRESSION', doc: 'only messages whose properties match this SQL92 expression' },
  body: {
    value: 'EXPRESSION',
    doc: 'only messages whose JSON body matches this SQL92 expression, such as "customer.id = 7"',
  },
};

/** Adds up the bodies that `--body` skipped. */
export function totalSkipped(...parts: readonly SkippedBodies[]): SkippedBodies {
  const total = (reason: keyof SkippedBodies): number =>
    parts.reduce((count, part) => count + part[reason], 0);
  return {
    notJson: total('notJson'),
    tooLarge: total('tooLarge'),
    unreadable: total('unreadable'),
  };
}

/** A body that is not JSON has no field that could match, so only the others make a result incomplete. */
export function reportSkipped(
  output: Output,
  { notJson, tooLarge, unreadable }: SkippedBodies,
): void {
  const bodies = (count: number): string => (count === 1 ? '1 body' : `${count} bodies`);
  if (notJson > 0)
    output.note(
      `skipped ${bodies(notJson)} without JSON; to search text, use --body "$ CONTAINS 'text'"`,
    );
  if (tooLarge > 0) warnIncomplete(output, [`it skipped ${bodies(tooLarge)} above 256 KiB`]);
  if (unreadable > 0) warnIncomplete(output, [`${bodies(unreadable)} could not be decompressed`]);
}
