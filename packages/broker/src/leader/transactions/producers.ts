/** A producer that can be asked about transactions, and the replica that holds its stream. */
export interface ReachableProducer {
  readonly clientId: string;
  readonly nodeId: number;
  /** Only of a classic one: its connection. */
  readonly address?: string;
}

/** The way from the leader to producers, wherever in the group their Telemetry streams end. */
export interface ProducerLink {
  /** Producers that are connected, see {@link audienceOf}; replicas that do not answer are left out. */
  find(audience: string): Promise<readonly ReachableProducer[]>;
  /** Writes an encoded TelemetryCommand, or a classic frame, to the producer. @returns whether it was written */
  hand(producer: ReachableProducer, command: Buffer): Promise<boolean>;
}

/** A group in which no producer can be reached: what the service begins with. */
export const noProducers: ProducerLink = {
  find: () => Promise.resolve([]),
  hand: () => Promise.resolve(false),
};

/** No name of a topic begins so. */
const REMOTING = 'classic:';

/** The client id that a classic send is stored with. @param request tells it from all others; without a space */
export function remotingSender(producerGroup: string, request = ''): string {
  return `${REMOTING}${producerGroup} ${request}`;
}

/** The producer group in a {@link remotingSender}; null for other client ids, and for topics. */
export function producerGroupOf(sender: string): string | null {
  return sender.startsWith(REMOTING)
    ? sender.slice(REMOTING.length, sender.lastIndexOf(' '))
    : null;
}

/** Who may be asked about a half message: the producers of its topic; if a classic one sent it, those of that one's group. */
export function audienceOf(half: { readonly topic: string; readonly clientId: string }): string {
  const group = producerGroupOf(half.clientId);
  return group === null ? half.topic : remotingSender(group);
}
