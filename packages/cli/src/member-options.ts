import { type MemberOptions } from '@raftmq/client';
import { type OptionTable, type ParsedOptions, UsageError } from './command.js';
import { type Output } from './output.js';

/** Flags of commands that ask one member of a consumer group. */
export const MEMBER_OPTIONS: OptionTable = {
  group: { value: 'NAME', doc: 'the consumer group' },
  client: {
    value: 'CLIENT_ID',
    doc: 'the consumer to ask; by default any whose SDK supports the request',
  },
  timeout: {
    value: 'DURATION',
    doc: 'how long to wait for the consumer, at most 50s',
    default: '10s',
  },
};

/** @throws UsageError without a group */
export function memberOf(options: ParsedOptions): MemberOptions {
  const group = options.text('group');
  if (group === '') throw new UsageError('--group is missing');
  return {
    consumerGroup: group,
    clientId: options.text('client'),
    timeoutMs: Math.ceil(options.durationMs('timeout', 1, 50_000)),
  };
}

/** Prints the other consumers that `--client` could select. */
export function noteOthers(
  output: Output,
  response: { readonly clientId: string; readonly clientIds: readonly string[] },
): void {
  const others = response.clientIds.filter((id) => id !== response.clientId);
  if (others.length === 0) return;
  output.note(
    `response from client ${response.clientId}; use --client for another one: ${others.join(', ')}`,
  );
}
