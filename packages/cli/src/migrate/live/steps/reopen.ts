/* What makes the old cluster serve a topic alone. These changes only add permissions. */
import { READ_WRITE, READABLE, WRITABLE } from '@raftmq/protocol';
import { having, type Permissions, type TopicView } from './invariant.js';

type OldSide = Pick<TopicView, 'old' | 'brokerPermissions'>;

/**
 * The permissions that `migrate restore` changes. It cannot read the original ones, which RaftMQ stores,
 * so a topic that is writable at one broker stays read-only at the others.
 */
export function restoredPermissions({ old }: OldSide): Permissions {
  const added = having(WRITABLE, old).length > 0 ? READABLE : READ_WRITE;
  return new Map(
    [...old].flatMap(([name, bits]) => ((bits & added) === added ? [] : [[name, bits | added]])),
  );
}

/** The brokers that are read-only as a whole, if the topic is writable at no other one. */
export function brokersToReopen({ old, brokerPermissions }: OldSide): string[] {
  const writers = having(WRITABLE, old);
  return having(WRITABLE, brokerPermissions).some((name) => writers.includes(name)) ? [] : writers;
}
