import { MqError, type ShareUser } from '@raftmq/base';
import { type ApplyContext, type CommandKind } from './command-kind.js';

/** The first format version that has queue locks in the log. */
export const LOCKS_FORMAT_VERSION = 12;
/** A command removes up to this many expired locks more than it can add. */
const EXPIRED_EXTRA_MAX = 256;

/** Queues that an orderly remoting consumer wants to lock or unlock. */
export interface QueueClaim {
  readonly group: string;
  readonly clientId: string;
  /** Each `topic/queueId`, without repetitions. */
  readonly queues: readonly string[];
  /** The request's `opaque` as an unsigned number. A client counts it up across its connections. */
  readonly requestId: number;
}

/**
 * Grants or renews the locks that no other client has, or releases the client's own. The result is
 * the queues that are now locked or free, or an MqError for an unlock that a later lock has overtaken.
 */
export interface LockQueues extends QueueClaim {
  readonly kind: 'lock-queues';
  readonly user: ShareUser;
  /** How long the locks last; 0 releases them. */
  readonly ownedMs: number;
}

export const lockQueuesKind: CommandKind<LockQueues> = {
  number: 47,
  needs: () => ({ version: LOCKS_FORMAT_VERSION, action: 'replicate queue locks' }),
  write: (writer, { group, clientId, user, requestId, ownedMs, queues }) => {
    writer.text(group);
    writer.text(clientId);
    writer.text(user ?? '');
    writer.varint(requestId);
    writer.varint(ownedMs);
    writer.varint(queues.length);
    for (const queue of queues) writer.text(queue);
  },
  read: (reader) => ({
    kind: 'lock-queues',
    group: reader.text(),
    clientId: reader.text(),
    user: reader.text() || null,
    requestId: reader.varint(),
    ownedMs: reader.varint(),
    queues: Array.from({ length: reader.count(1) }, () => reader.text()),
  }),
  apply: (context, command) => {
    context.tables.locks.removeExpired(context.nowMs, command.queues.length + EXPIRED_EXTRA_MAX);
    return command.ownedMs > 0 ? lock(context, command) : unlock(context, command);
  },
};

function lock({ tables: { locks }, nowMs, position }: ApplyContext, command: LockQueues): string[] {
  const { group, clientId, user, requestId, ownedMs } = command;
  const untilMs = nowMs + ownedMs;
  const grant = { clientId, user, untilMs, position, request: { id: requestId, atMs: nowMs } };
  const queues = command.queues.filter(
    (queue) => (locks.grantOf(group, queue, nowMs)?.clientId ?? clientId) === clientId,
  );
  for (const queue of [...queues].sort()) {
    const { request } = locks.grantOf(group, queue, nowMs) ?? grant;
    // No request is that late, so after half the time a lower ID is from a restarted client.
    const isLate = precedes(requestId, request.id) && nowMs < request.atMs + ownedMs / 2;
    locks.put(group, queue, isLate ? { ...grant, request } : grant);
  }
  locks.onChange.emit({ ...command, queues }, untilMs);
  return queues;
}

function unlock(
  { tables: { locks }, nowMs }: ApplyContext,
  command: LockQueues,
): string[] | MqError {
  const { group, clientId, requestId } = command;
  const queues: string[] = [];
  let refusal: MqError | null = null;
  for (const queue of command.queues) {
    const grant = locks.grantOf(group, queue, nowMs);
    // A queue without a row counts as released: it may have been locked before the upgrade.
    if (grant === undefined) queues.push(queue);
    if (grant?.clientId !== clientId) continue;
    if (precedes(requestId, grant.request.id)) {
      refusal ??= new MqError(
        'PRECONDITION_FAILED',
        `queue ${queue} stays locked: client ${clientId} locked it in request ${grant.request.id}, after this request ${requestId}; unlock it again, or let the lock expire`,
      );
      continue;
    }
    locks.remove(group, queue);
    queues.push(queue);
  }
  locks.onChange.emit({ ...command, queues }, null);
  return refusal ?? queues;
}

/** Request IDs have 32 bits, and wrap around. */
function precedes(id: number, other: number): boolean {
  return ((id - other) | 0) < 0;
}
