type Args = readonly (string | number)[];
interface Times {
  readonly fromMs?: number | undefined;
  readonly throughMs?: number | undefined;
}
interface Filter {
  readonly topic: string;
  readonly tag: string;
  readonly sql: string;
}
export interface LetterConditions extends Times {
  readonly reason?: string | undefined;
  readonly topic?: string | undefined;
}
interface SentFields {
  readonly body?: string | undefined;
  readonly tag?: string | undefined;
  readonly keys?: readonly string[] | undefined;
  readonly properties?: Readonly<Record<string, string>> | undefined;
  readonly messageGroup?: string | undefined;
  readonly delayMs?: number | undefined;
  readonly liteTopic?: string | undefined;
  readonly priority?: number | undefined;
  readonly transaction?: string | undefined;
}
export declare const commands: {
  search: (text: string, topic: string) => Args;
  list: ({ topic, tag, sql, fromMs, throughMs }: Filter & Times) => Args;
  tail: ({ topic, tag, sql }: Filter) => Args;
  trace: (id: string) => Args;
  get: (id: string, topic: string) => Args;
  verify: (id: string, topic: string, group: string) => Args;
  send: (topic: string, { body, delayMs, properties, ...fields }: SentFields) => Args;
  letterCounts: () => Args;
  letters: (group: string, conditions: LetterConditions, waiting: boolean, json?: boolean) => Args;
  /** @param ids if there are any, they replace the conditions */
  resend(
    group: string,
    ids: readonly string[],
    conditions: LetterConditions,
    toTopic: boolean,
  ): Args;
  delayed: (topic: string, match: string, through: string) => Args;
  recall: (id: string, topic: string) => Args;
  transactions: (topic: string, state: string) => Args;
  decide: (word: 'commit' | 'rollback', id: string, topic: string) => Args;
  resume: (id: string, topic: string) => Args;
};
export {};
//# sourceMappingURL=commands.d.ts.map
