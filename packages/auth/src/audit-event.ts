/** One record of the audit log. It never contains a password, a signature or a message body. */
export interface AuditEvent {
  readonly timeMs: number;
  /** Ascends at one node, also across restarts: the time in microseconds, made unique. */
  readonly sequence: number;
  readonly kind: 'change' | 'refusal';
  /** '' for an anonymous client. If authentication failed, the name that the client claimed. */
  readonly user: string;
  /** `host:port` of the client. */
  readonly address: string;
  readonly api: string;
  /** The name of the RPC or remoting request. */
  readonly action: string;
  /** Such as `Topic:orders`; '' if the request concerns no resource, or is malformed. */
  readonly resource: string;
  readonly details: Readonly<Record<string, string>>;
  /** `unknown`: the request timed out, and may have taken effect. */
  readonly result: 'success' | 'failure' | 'unknown' | 'refused' | 'would-refuse';
  readonly error: string;
  /** The number of requests that the event stands for. */
  readonly count: number;
}

/** An event before it is written. */
export type EventContent = Omit<AuditEvent, 'timeMs' | 'sequence' | 'count'>;

/** Clients choose most texts of an event. */
const NAME_LENGTH_MAX = 256;
export const TEXT_LENGTH_MAX = 2_048;

/** Shortens and copies a text. Even a short one may be a slice that keeps a long one in memory. */
export function clip(text: string, lengthMax = NAME_LENGTH_MAX): string {
  return Buffer.from(text.length <= lengthMax ? text : `${text.slice(0, lengthMax)}…`).toString();
}
