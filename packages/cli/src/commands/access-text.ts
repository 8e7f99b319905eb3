import { type MetadataChange, type AclEntry } from '@raftmq/client';
import { type CommandContext, printChange } from '../command.js';
import { addressesOf, tlsOf } from '../connection.js';
import { table } from '../output.js';

const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\]):/;

/** Reports a change of a user or an ACL, and returns exit code 0. */
export function printAccessChange(
  context: CommandContext,
  sentence: string,
  fields: object,
  { warnings }: MetadataChange,
): number {
  printChange(context, sentence, { ...fields, warnings }, warnings);
  return 0;
}

/** A table of ACL entries. */
export function aclLines(
  entries: readonly (AclEntry & { readonly user: string })[],
): readonly string[] {
  const rows = entries.map(({ user, resource, decision, actions, sourceIps, policy }) => [
    user,
    resource,
    decision,
    actions.join(','),
    sourceIps.join(',') || 'any',
    policy,
  ]);
  return table(['USER', 'RESOURCE', 'DECISION', 'ACTIONS', 'SOURCE IPS', 'POLICY'], rows);
}

/** Warns before a new password crosses the network without TLS. */
export function warnOfPlainText({ options, output }: CommandContext): void {
  const addresses = Object.values(addressesOf(options)).flatMap((list) => list.split(';'));
  if (tlsOf(options) || addresses.every((address) => LOOPBACK.test(address))) return;
  output.note('warning: without --tls, new passwords cross the network in plain text');
}
