/* What a file in `clients/` describes, and the traffic that all clients have in common. */
import { type TopicInfo } from '@raftmq/client';
import { QUICK_JVM } from '../../conformance/harness/maven.js';
import { LOST_RECEIVE, type Exemption } from './exemptions.js';

interface KindSpec {
  readonly topicType: TopicInfo['type'];
  /** Each key has one send in flight. */
  readonly keys: number;
  /** The time between two sends of a key. */
  readonly intervalMs: number;
  readonly delayMs: number;
}

/** The kinds of message. Each has its own producer and topic. */
export const KINDS = {
  normal: { topicType: 'NORMAL', keys: 1, intervalMs: 500, delayMs: 0 },
  ordered: { topicType: 'FIFO', keys: 4, intervalMs: 2_000, delayMs: 0 },
  delayed: { topicType: 'DELAY', keys: 1, intervalMs: 2_000, delayMs: 5_000 },
  transactional: { topicType: 'TRANSACTION', keys: 1, intervalMs: 2_000, delayMs: 0 },
  /** Committed only when the broker checks it, which is after `transactionCheckFirstMs`. */
  checked: { topicType: 'TRANSACTION', keys: 1, intervalMs: 4_000, delayMs: 6_000 },
} satisfies Record<string, KindSpec>;

export type Kind = keyof typeof KINDS;

/** The kinds of consumer, and the messages that they read. Each has its own consumer group. */
export const MODES = {
  push: ['normal', 'delayed', 'transactional', 'checked'],
  /** A remoting consumer that locks its queues. */
  orderly: ['ordered'],
  /** A gRPC push consumer of a FIFO group. */
  fifo: ['ordered'],
  simple: ['normal'],
  'lite-pull': ['normal'],
  broadcasting: ['normal'],
  pop: ['normal'],
} satisfies Record<string, readonly Kind[]>;

export type Mode = keyof typeof MODES;

export interface Client {
  /** Its name for `--client`, and the start of the names of its topics and consumer groups. */
  readonly name: string;
  readonly title: string;
  /** The package and its version. */
  readonly release: string;
  readonly kinds: readonly Kind[];
  /** A mode that is listed twice has two members in its consumer group. */
  readonly modes: readonly Mode[];
  /** Its producer keeps the order by selecting a queue, and not with a message group. */
  readonly selectsQueues?: true;
  /** It copies its credentials when it starts, so a new password needs a restart. */
  readonly restartsForPassword?: true;
  /** How long a consumer sleeps after its start, whatever the server does. That is no pause. */
  readonly startSleepsMs?: Readonly<Partial<Record<Mode, number>>>;
  readonly exemptions?: readonly Exemption[];
  /** Builds or installs the program. It runs before the network is isolated. */
  prepare(): void;
  /** The program, which follows the commands in `application.ts`. @param home where it may write files */
  command(home: string): readonly string[];
}

export const COMMON_KINDS = ['normal', 'ordered', 'delayed', 'transactional'] as const;

/** What all gRPC SDKs can do. */
export const GRPC = {
  kinds: COMMON_KINDS,
  modes: ['push', 'fifo', 'simple', 'simple'],
  exemptions: [LOST_RECEIVE],
} as const;

/** The members of a Java client that runs the class `Application`. */
export function javaProgram(classPath: () => string): Pick<Client, 'prepare' | 'command'> {
  const options = ['-Xmx384m', ...QUICK_JVM];
  return {
    prepare: () => void classPath(),
    command: (home) => [
      'java',
      ...options,
      `-Duser.home=${home}`,
      '-cp',
      classPath(),
      'Application',
    ],
  };
}
