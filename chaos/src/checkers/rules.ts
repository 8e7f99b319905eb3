/** Everything that a history can show to be wrong. */
export const RULES = {
  lost: 'acknowledged, or seen by a consumer, and not there in the end',
  undelivered: 'there in the end, and never given to its consumer group',
  invented: 'never sent, damaged, refused or rolled back, and yet there',
  duplicated: 'sent in one call, and stored twice',
  repeated: 'delivered again after its acknowledgement, or while another consumer held it',
  reordered: 'stored or delivered before a message that was acknowledged before it was sent',
  moved: 'at another offset than a client was told; or an offset with two messages, or none',
  early: 'delivered before its time, or before its transaction was decided',
  rewound: 'the offset of a consumer group went back, or to where nobody put it',
  diverged: 'replicas differ in the end',
  crashed: 'a process ended that had no reason to',
  stuck: 'the cluster did not come back after a fault, or a workload got nothing done',
} as const;
export type Rule = keyof typeof RULES;

/** What the system under test says of itself. What it does not promise is counted, and no failure. */
export interface Guarantees {
  /** What was answered so shortly before most machines lost their power may be undone; 0 = nothing. */
  readonly blackoutLossMs: number;
  /** A leader that fails may take with it the sends of so long a time, which no consumer has seen; 0 = none. */
  readonly failoverLossMs: number;
  readonly notPromised: readonly Rule[];
}

export interface Finding {
  readonly rule: Rule;
  /** Null = only the end shows it. */
  readonly atMs: number | null;
  readonly text: string;
  /** The promises leave room for it. */
  readonly allowed: boolean;
}
