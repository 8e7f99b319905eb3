/** The kinds of disagreement, each with the text that follows its count. */
const KINDS = {
  'missing-topic': 'the topic does not exist at the target',
  'missing-group': 'consumer groups do not exist at the target',
  missing: 'messages are missing at the target',
  'deleted-at-target': 'messages were deleted at the target by retention or a purge',
  'never-copied': 'messages were deleted at the source before they were copied',
  behind: 'messages are not copied yet',
  pending: 'delayed messages or open transactions exist only at the source',
  lane: 'lanes exist only at the source',
  extra: 'messages at the target are not copies of messages at the source',
  different: 'copies differ from their originals',
  'out-of-order': 'copies are out of order',
  'offset-ahead': 'unconsumed messages would be skipped by the consumer offsets of the target',
  unreadable: 'parts could not be read, and were not compared',
} as const;
const EXAMPLES_MAX = 5;

export type FindingKind = keyof typeof KINDS;

/** One case of a finding. Its position is at the source, except for the kind `extra`. */
export interface Example {
  readonly brokerGroup?: string;
  readonly queueId?: number;
  readonly offset?: number;
  readonly messageId?: string;
  readonly detail?: string;
}

/** All cases of one kind in one topic. The topic is empty for findings about a whole cluster. */
interface Finding {
  readonly topic: string;
  readonly kind: FindingKind;
  count: number;
  readonly examples: Example[];
}

/** The result of a verification. Its size does not depend on the number of messages. */
export class Report {
  topics = 0;
  /** Messages that were read on both sides and compared. */
  compared = 0;
  /** Copies that were not compared, because retention has deleted their originals. */
  deletedAtSource = 0;
  /** Messages that need no copy, because their time to live has expired. */
  expired = 0;
  readonly #findings = new Map<string, Finding>();

  get equal(): boolean {
    return this.#findings.size === 0;
  }

  get findings(): readonly Finding[] {
    return [...this.#findings.values()];
  }

  add(topic: string, kind: FindingKind, example: Example, count = 1): void {
    const key = `${topic}/${kind}`;
    const finding = this.#findings.get(key) ?? { topic, kind, count: 0, examples: [] };
    this.#findings.set(key, finding);
    finding.count += count;
    if (finding.examples.length < EXAMPLES_MAX) finding.examples.push(example);
  }

  toJSON(): object {
    const { equal, topics, compared, deletedAtSource, expired, findings } = this;
    return { equal, topics, compared, deletedAtSource, expired, findings };
  }

  /** One line per finding, each followed by indented examples. */
  findingLines(): string[] {
    return this.findings.flatMap((finding) => [
      describeFinding(finding),
      ...finding.examples.map((one) => `  ${describeExample(one)}`).filter((line) => line.trim()),
    ]);
  }

  /** The verdict, with the totals. */
  summary(): string {
    const { equal, topics, compared, deletedAtSource, expired, findings } = this;
    const isBehind = findings.every(({ kind }) => kind === 'behind');
    return [
      `${equal ? 'equal' : isBehind ? 'behind' : 'not equal'}: compared ${compared} messages in ${topics} topics`,
      ...(deletedAtSource > 0 ? [`${deletedAtSource} older copies have no original any more`] : []),
      ...(expired > 0 ? [`${expired} expired messages have no copy`] : []),
    ].join('; ');
  }
}

export function describeFinding({ topic, kind, count }: Finding): string {
  const text = kind === 'missing-topic' ? KINDS[kind] : `${count} ${KINDS[kind]}`;
  return topic === '' ? text : `${topic}: ${text}`;
}

export function describeExample(example: Example): string {
  const { brokerGroup, queueId, offset, messageId, detail } = example;
  const place = Object.entries({
    'broker group': brokerGroup,
    queue: queueId,
    offset,
    id: messageId,
  })
    .flatMap(([name, value]) => (value === undefined ? [] : `${name} ${value}`))
    .join(', ');
  return [place, detail].filter(Boolean).join(': ');
}
