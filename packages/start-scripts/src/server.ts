import { isLoopback } from '@raftmq/auth';
import { errorText, type SettingsTable } from '@raftmq/base';
import { invalid, type Entry, type Variables } from './entries.js';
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
  readonly copyLog: (line: string) => void;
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

const SECRET_WAY =
  'give all brokers and NameServers the same secret: clusterSecretFile=FILE in the config file, or the variable RAFTMQ_CLUSTER_SECRET (create one with "openssl rand -hex 32")';

/** How a node comes to listen beyond loopback. */
const WAY_TO_NETWORK = {
  namesrv: SECRET_WAY,
  broker: `${SECRET_WAY}. Then set either allowAnonymous=true (RAFTMQ_ALLOW_ANONYMOUS=true), which lets any client do anything, or aclEnable=true`,
};

/** The note of a node that listens on loopback because nothing says otherwise. */
export const loopbackNote = (server: keyof typeof WAY_TO_NETWORK): string =>
  `listening on ${LOOPBACK} only. To serve other machines, or from a container, ${WAY_TO_NETWORK[server]}.`;

/** The start rule for a node beyond loopback, in the terms of the start scripts. */
export function checkExposure(
  server: keyof typeof WAY_TO_NETWORK,
  host: string,
  why: string,
  isSecured: boolean,
): void {
  if (isSecured || isLoopback(host)) return;
  throw invalid(
    `${why}, so other hosts could reach this server, and it is not secured.\n` +
      `To serve them, ${WAY_TO_NETWORK[server]}.\n` +
      `To serve only this machine, set bindAddress=${LOOPBACK}, and use loopback addresses in the other keys.`,
  );
}

/** The message of a failed {@link Server.check}, or null. */
export function obstacleOf({ check }: Server): string | null {
  try {
    check();
    return null;
  } catch (error) {
    return errorText(error);
  }
}
