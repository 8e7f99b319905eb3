import { isLoopback } from '@raftmq/auth';
import { errorText, type LineKind, type SettingsTable } from '@raftmq/base';
import { type Entry, type Variables } from './entries.js';
import { type Translated } from './translation.js';

/** What a configuration is translated from. */
export interface Sources {
  readonly entries: readonly Entry[];
  readonly variables: Variables;
  readonly userDirectory: string;
  /** `--enable-proxy`: gRPC clients get a port of their own. */
  readonly hasProxy: boolean;
}

/** What a running server needs from its start script. */
export interface Hosting {
  readonly signalled: Promise<string>;
  /** Resolves at the second request of `mqshutdown`. */
  readonly stopNow: Promise<void>;
  /** Has `mqshutdown` print what the server waits for. */
  readonly onDrain: (text: string) => void;
  readonly copyLog: (line: string, kind: LineKind) => void;
  /** Prints a line on stdout and in the log file. */
  readonly announce: (line: string) => void;
}

/** A translated configuration of a broker or a NameServer. */
export interface Server<T extends SettingsTable = SettingsTable> extends Translated<T> {
  /** The settings that have a RocketMQ equivalent, under RocketMQ's names. */
  readonly shown: Readonly<Record<string, string | number | boolean>>;
  /** The password in `initAuthenticationUser`. */
  readonly adminPassword?: string | undefined;
  /** @throws MqError CONFIG_INVALID if the server must not start */
  readonly check: () => void;
  /** @returns the exit code */
  readonly run: (hosting: Hosting) => Promise<number>;
}

export const LOOPBACK = '127.0.0.1';
export const ALL_INTERFACES = '0.0.0.0';

/** What a node needs to listen beyond loopback, and the lines that say how to add it. */
const SAFEGUARDS = {
  secret: [
    '  RAFTMQ_CLUSTER_SECRET=SECRET',
    '    the same on all brokers and NameServers; create it with "openssl rand -hex 32"',
    '    (in the config file: clusterSecretFile=FILE)',
  ],
  access: [
    '  RAFTMQ_ALLOW_ANONYMOUS=true',
    '    lets any client do anything, as in RocketMQ; to require a login, set RAFTMQ_ACCESS_CONTROL=enforce',
    '    (in the config file: allowAnonymous=true, or aclEnable=true)',
  ],
};

export type Safeguard = keyof typeof SAFEGUARDS;

const howToAdd = (missing: readonly Safeguard[]): string =>
  [
    'To serve other machines or containers, add to the environment (with "docker run", use -e):',
    ...missing.flatMap((name) => SAFEGUARDS[name]),
  ].join('\n');

/** The note of a node that listens on loopback because nothing says otherwise. */
export const loopbackNote = (missing: readonly Safeguard[]): string =>
  `listening on ${LOOPBACK} only.\n${howToAdd(missing)}`;

/** The start rule for a node beyond loopback, in the terms of the start scripts. */
export function exposureObstacles(
  host: string,
  reason: string,
  missing: readonly Safeguard[],
): string[] {
  if (missing.length === 0 || isLoopback(host)) return [];
  return [
    `${reason}, so other hosts could reach this server, and it is not secured.\n` +
      `${howToAdd(missing)}\n` +
      `To serve only this machine, set bindAddress=${LOOPBACK}, and use loopback addresses in the other keys.`,
  ];
}

/** The message of a failed {@link Server.check}, or null. */
export function obstacleOf({ check }: Pick<Server, 'check'>): string | null {
  try {
    check();
    return null;
  } catch (error) {
    return errorText(error);
  }
}
