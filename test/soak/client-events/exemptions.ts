/* The pauses that exceed a limit for a reason in the client. Each has a higher limit of its own. */
import { BUDGETS } from '../../budgets.js';

/** A pause that no server can avoid, as the client's source shows. */
export interface Exemption {
  /** The names of events. */
  readonly events: readonly string[];
  /** Matches names of producers and consumers, such as `push consumer (normal)`. */
  readonly roles: RegExp;
  /** Replaces the limit of the event. */
  readonly pauseMsMax: number;
  /** The most messages of one producer or consumer that may be late. Default: any number. */
  readonly messagesMax?: number;
  /** Markdown that names the place in the client's source. */
  readonly reason: string;
  /** Markdown: the setting that helps. */
  readonly remedy: string;
}

const LOST_LEADER = ['killed-leader', 'lost-host', 'frozen-leader', 'cut-from-peers'];
/** The events in which a response of the leader may not reach its client. */
const LOST_RESPONSE = [...LOST_LEADER, 'broker-group-down'];
const ROUTE_INTERVAL_MS = 30_000;
const REBALANCE_INTERVAL_MS = 20_000;

export const GO_PENDING_PULL: Exemption = {
  events: LOST_LEADER,
  roles: /consumer/,
  // The timeout of the pull, the delay after an error, and the limit of a fault.
  pauseMsMax: 30_000 + 3_000 + BUDGETS.faultPauseMsMax,
  reason:
    'When a connection ends, `closeConnection` in `internal/remote/remote_client.go` fails no pending request, so a pull ends only after the 30 seconds that `PullMessage` in `internal/client.go` fixes. A response would not help either: a pull names neither its client nor its filter (`pullMessage` in `consumer/push_consumer.go`), so a new connection waits for the next heartbeat, every 30 seconds. The filter of another member could skip messages.',
  remedy: 'No setting changes that timeout. Consume with the Go SDK for gRPC.',
};

export const LOST_RECEIVE: Exemption = {
  events: LOST_RESPONSE,
  roles: /^simple consumer/,
  pauseMsMax: 10_000 + BUDGETS.faultPauseMsMax,
  messagesMax: 1,
  reason:
    'A message can be in a response that the failed broker did not send. `SimpleConsumer.receive` does not repeat a request, and sends no attempt ID, so the next leader cannot tell that message from one that is being processed. It stays invisible for the requested time.',
  remedy: 'Receive with a shorter invisible duration, and extend it while you process a message.',
};

export const LOST_POP: Exemption = {
  events: LOST_RESPONSE,
  roles: /^pop consumer/,
  pauseMsMax: 60_000 + BUDGETS.faultPauseMsMax,
  messagesMax: 1,
  reason:
    'A message can be in a response that the failed broker did not send. `DefaultMQPushConsumerImpl.popMessage` sends no attempt ID, so the next leader cannot tell that message from one that is being processed. It stays invisible for 60 seconds.',
  remedy: 'Lower `popInvisibleTime`.',
};

export const REASSIGNED_QUEUE: Exemption = {
  events: ['more-queues', 'join', 'decommission', 'broker-group-down'],
  roles: /^orderly consumer/,
  pauseMsMax: ROUTE_INTERVAL_MS + REBALANCE_INTERVAL_MS,
  reason:
    'This group has two members. Each divides the queues of its own route (`RebalanceImpl.rebalanceByTopic`), which it refreshes on its own timer; no request makes it do so sooner. While their routes differ, a queue can belong to neither.',
  remedy:
    'Lower `pollNameServerInterval`, or let the broker assign the queues where the consumer allows it.',
};

export const RETURNED_BROKER_GROUP: Exemption = {
  events: ['broker-group-down'],
  roles: /^push consumer \((delayed|checked)\)/,
  pauseMsMax: ROUTE_INTERVAL_MS + REBALANCE_INTERVAL_MS + BUDGETS.faultPauseMsMax,
  messagesMax: 4,
  reason:
    'The messages that a broker group had before it went down wait until their consumer refreshes its route, and rebalances. Routes cannot keep that broker group: a consumer asks a random broker of its route for the members of its group (`findBrokerAddrByTopic`), so a new consumer would often wait 20 seconds to start.',
  remedy: 'Lower `pollNameServerInterval` in the Java client. The Go client has no such setting.',
};
