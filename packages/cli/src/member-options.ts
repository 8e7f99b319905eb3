import { type MemberOptions } from '@raftmq/client';
import { type OptionTable, type ParsedOptions, UsageError } from './command.js';
import { type Output } from './output.js';

/** Flags of commands that ask one member of a consumer group. */
export const MEMBER_OPTIONS: OptionTable = {
  group: { value: 'G', doc: 'the consumer group' },
  client: { value: 'CLIENT_ID', doc: 'this member; when left out, one whose SDK can do it' },
  timeout: { value: 'TIME', doc: 'how long the client may take, up to 50s', default: '10s' },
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

/** Says who else could have been asked. */
export function noteOthers(
  output: Output,
  response: { readonly clientId: string; readonly clientIds: readonly string[] },
): void {
  const others = response.clientIds.filter((id) => id !== response.clientId);
  if (others.length === 0) return;
  output.note(
    `that was client ${response.clientId}; --client chooses another one: ${others.join(', ')}`,
  );
}
