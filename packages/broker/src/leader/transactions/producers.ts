import { type ReplicaAddress } from '../../messaging.js';

/** A producer that can receive transaction checks, and the replica that it is connected to. */
export interface ReachableProducer {
  readonly clientId: string;
  readonly nodeId: number;
  /** That replica, if it belongs to another broker group. */
  readonly at?: ReplicaAddress | undefined;
  /** The connection of a remoting producer; absent for gRPC producers. */
  readonly connectionId?: string;
}

/** Lets the leader reach producers that are connected to any replica of the broker group. */
export interface ProducerLink {
  /** Lists connected producers (see {@link audienceOf}), omitting unresponsive replicas. */
  find(audience: string): Promise<readonly ReachableProducer[]>;
  /**
   * Writes an encoded TelemetryCommand or a remoting frame to the producer.
   * @returns whether it was written
   */
  sendCheck(producer: ReachableProducer, command: Buffer): Promise<boolean>;
}

/** The initial link, which reaches no producer. */
export const noProducers: ProducerLink = {
  find: () => Promise.resolve([]),
  sendCheck: () => Promise.resolve(false),
};

/** The prefix of remoting client ids, which are stored. No topic name can start with it. */
const REMOTING = 'remoting:';

/**
 * The client id under which a remoting send is stored.
 * @param request a unique id of the request, without spaces
 */
export function remotingSender(producerGroup: string, request = ''): string {
  return `${REMOTING}${producerGroup} ${request}`;
}

/** The producer group in a {@link remotingSender}; null for other client ids, and for topics. */
export function producerGroupOf(sender: string): string | null {
  return sender.startsWith(REMOTING)
    ? sender.slice(REMOTING.length, sender.lastIndexOf(' '))
    : null;
}

/**
 * Identifies the producers that can check a half message: those of its topic, or those of the
 * sender's producer group that may publish to its topic, if it was sent with the remoting protocol.
 */
export function audienceOf(half: { readonly topic: string; readonly clientId: string }): string {
  const group = producerGroupOf(half.clientId);
  return group === null ? half.topic : remotingSender(group, half.topic);
}

/** The topic in the result of {@link audienceOf}. */
export function topicOfAudience(audience: string): string {
  return audience.slice(audience.lastIndexOf(' ') + 1);
}
