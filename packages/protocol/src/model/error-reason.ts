/*
 * Reasons distinguish failures that have the same status code. A status has only a code and a
 * message, so the reason is encoded as a prefix of the message. The prefixes are part of the wire
 * protocol and must not change. Do not inspect a server's error text anywhere else.
 */

const PREFIXES = {
  /** Apache RocketMQ sends the same prefix. */
  'no-credentials': 'username cannot be null.',
  /** The detail starts with the port, which admin clients then use. */
  'admin-port': 'this broker serves the admin API only on port',
  /** Another broker group may know the transaction. */
  'unknown-transaction': 'no transaction',
  /** The master has stored the message, unlike with every other HA_NOT_AVAILABLE. */
  'slave-not-available': 'SLAVE_NOT_AVAILABLE:',
  /** A forwarded request was not executed, because two brokers disagree about its user. */
  'users-differ': 'a change of this user has not reached all brokers yet;',
  /** The broker runs, but does not have the current users. */
  'users-unknown': 'this broker cannot check credentials now,',
  /** The offset is in a part of the queue that was lost and written again. */
  'lost-offset': 'lost history:',
  /** With OK: the broker has forwarded the message. The detail is the broker group that stored it. */
  'stored-elsewhere': 'stored by broker group',
  /** A lane needs the operator's word that its consumer group is unordered. */
  'unknown-order': 'the order of consumption is unknown:',
} as const;

type ErrorReason = keyof typeof PREFIXES;

/** Returns the message for an error or a status with this reason. */
export function encodeReason(reason: ErrorReason, detail: string): string {
  return `${PREFIXES[reason]} ${detail}`;
}

/** Splits the message of an error or a status. Without a reason, all of it is the detail. */
export function decodeReason({ message }: { readonly message: string }): {
  readonly reason: ErrorReason | null;
  readonly detail: string;
} {
  for (const [reason, prefix] of Object.entries(PREFIXES)) {
    if (message.startsWith(prefix))
      return { reason: reason as ErrorReason, detail: message.slice(prefix.length + 1) };
  }
  return { reason: null, detail: message };
}
