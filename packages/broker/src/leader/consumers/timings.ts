/*
 * The times by which a broker tracks consumers, besides the settings `clientExpiryMs` and
 * `pulledQueueHoldMs`. Use one of them before you add another.
 */

/* Members */

/** The interval at which what has expired is removed, and what has changed is recorded or reported. */
export const SWEEP_INTERVAL_MS = 5_000;
/** After its connections close, a member has its heartbeat interval plus this time to reconnect. */
export const RECONNECT_MARGIN_MS = 5_000;
/**
 * A running consumer commits or pulls again, and a replica reports it again, at least every 5 s.
 * After this time, neither its last request nor a report of it says anything about the present.
 */
export const SILENT_MS = 3 * SWEEP_INTERVAL_MS;
/** The interval at which silent subscribers and idle lite topics expire. */
export const LITE_SWEEP_INTERVAL_MS = 30_000;
/** The least time between two warnings that the members of a group subscribe differently. */
export const WARNING_INTERVAL_MS = 60_000;
/** How long a message waits for a member that selects it, before it becomes a dead letter. */
export const WAIT_MS_MAX = 30 * 60_000;
/** Such a message moves to the end of the retry queue at intervals that double up to this. */
export const MOVE_INTERVAL_MS_MAX = 10_000;
/** The pause before a pull that cannot continue looks again, or a record is written again. */
export const RECHECK_MS = 500;

/* Cursors */

/** A consumer that has not pulled for this long is stuck. It waits 3 s after a failed pull. */
export const STUCK_MS = 5_000;
/** Clients drop a moved queue after 10 s, and take it again at their next rebalance. */
export const REBALANCE_AFTER_MS = 11_000;
/** A consumer needs up to 30 s to move. If it still commits its old offset, notify it again. */
export const NOTIFY_AGAIN_MS = 45_000;
/** By this time, a running remoting consumer has refreshed its route, rebalanced and committed. */
export const RETURN_MS = 120_000;
/** A consumer that has not used a queue for this long is absent. */
export const IDLE_MS = 10 * 60_000;
/** How long a consumer may be absent and still be corrected when it returns. */
export const ABSENT_MS = 24 * 3_600_000;

/* Locks */

/** Orderly consumers renew their locks every 20 s, and begin no message this long after a renewal. */
export const LOCK_HELD_MS = 30_000;
/** No other consumer gets the queue for this long after a renewal, as in RocketMQ: a listener may still run. */
export const LOCK_OWNED_MS = 60_000;

/* Calls to other replicas and to clients */

/**
 * Changes of members within this time are reported together. It is shorter than the restart of a
 * consumer, and longer than the pause between two HTTP polls.
 */
export const GATHER_MS = 200;
/** How long a response waits for something optional. A lock request times out after 1 s. */
export const SHORT_WAIT_MS = 300;
/** The time allowed for a round trip to another replica while a client waits, which it does for 3 s. */
export const ROUND_TRIP_MS = 1_000;
/** The timeout of other calls. `mqadmin` waits 5 s for a whole reset. */
export const REQUEST_TIMEOUT_MS = 3_000;
