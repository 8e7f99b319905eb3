import { formatDuration } from '@raftmq/base';
import { type SummaryOptions, type SummaryPage, type ConsumerGroupSummary } from '@raftmq/client';
import { type OptionTable, type ParsedOptions } from '../command.js';
import { timeText } from '../message-text.js';
import { counted, type Output, warnMissing } from '../output.js';

/** The flags that filter, sort and page a list. */
export function summaryFlags(sorts: readonly string[]): OptionTable {
  return {
    filter: { value: 'TEXT', doc: 'only names that contain this text, in any case' },
    sort: {
      value: 'KEY',
      doc: `order: ${sorts.join(', ')}; figures start with the largest`,
      default: 'name',
      choices: sorts,
    },
    reverse: { doc: 'reverse the order' },
    offset: { value: 'N', doc: 'rows to skip', default: '0' },
    limit: { value: 'N', doc: 'maximum number of rows; by default all' },
  };
}

/** Reads the flags of {@link summaryFlags}. */
export function summaryOptionsOf<Sort extends string>(
  options: ParsedOptions,
  sorts: readonly Sort[],
): SummaryOptions<Sort> {
  const sort = options.choice('sort', sorts);
  return {
    filter: options.text('filter'),
    sort,
    descending: (sort !== 'name') !== options.flag('reverse'),
    offset: options.integer('offset', 0, Number.MAX_SAFE_INTEGER),
    limit: options.has('limit') ? options.integer('limit', 1, Number.MAX_SAFE_INTEGER) : undefined,
  };
}

/** Says what a list leaves out. */
export function notePage(output: Output, { items, total, missing }: SummaryPage<unknown>): void {
  if (items.length < total) output.note(`${items.length} of ${total} rows are shown`);
  warnMissing(output, missing);
}

/** A rate for a table, with one decimal below 10. */
export function rateCell(perSecond: number): number {
  return Number(perSecond.toFixed(perSecond < 10 ? 1 : 0));
}

/** The age of the oldest unacknowledged message: `-` without lag, `?` if it is unknown. */
export function delayCell(lag: number, lagMs: number | null): string {
  if (lag === 0) return '-';
  return lagMs === null ? '?' : formatDuration(lagMs);
}

/** One line about the unread messages that a consumer group has lost in a topic. */
export function deletedText({
  topic,
  count,
  lastAtMs,
}: ConsumerGroupSummary['deletedUnread'][number]): string {
  return `retention deleted ${counted(count, 'unread message')} of topic ${topic}, most recently at ${timeText(lastAtMs)}`;
}
