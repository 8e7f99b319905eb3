import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { buildJava } from '../../conformance/harness/maven.js';
import { runTool } from '../../tools.js';

export const NATS_VERSION = '2.15.3';
export const RABBIT_VERSION = '4.2.5';

/** All checkouts share these servers, as they share the jars in Maven's local repository. */
const CACHE = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'raftmq-peers');
export const NATS_DIR = join(CACHE, `nats-${NATS_VERSION}`);
export const RABBIT_DIR = join(CACHE, `rabbitmq-${RABBIT_VERSION}`);
export const NATS_CLIENT = join(CHECKOUT, '.build', 'nats-load');
const SOURCES = join(CHECKOUT, 'test', 'bench', 'peers');

/** The Maven profiles in `java/`, and their versions. `Kafka` and `Remoting` include the server. */
export const JARS = {
  Kafka: '4.4.0',
  Remoting: '5.5.1',
  Proxy: '5.5.1',
  Grpc: '5.2.2',
  Rabbit: '5.38.0',
  /** The `Remoting` profile in the version that the conformance tests compare with. */
  Reference: '5.5.0',
  /** The same profile in the last release 4 whose servers are on Maven Central. */
  Release4: '4.9.7',
} as const;

export type JavaClient = keyof typeof JARS;

const CLASSES: Readonly<Record<JavaClient, readonly string[]>> = {
  Kafka: ['Load', 'Kafka'],
  Remoting: ['Load', 'Remoting', 'Push'],
  Reference: [],
  Release4: [],
  Proxy: [],
  Grpc: ['Load', 'Grpc', 'Recovery'],
  Rabbit: ['Load', 'Rabbit'],
};

/** Builds the load program of a client unless it is up to date, and returns its class path. */
export const classPath = (client: JavaClient): string =>
  buildJava({
    directory: join(SOURCES, 'java'),
    mavenArgs: [
      `-P${client === 'Reference' || client === 'Release4' ? 'Remoting' : client}`,
      `-Dpeer.version=${JARS[client]}`,
    ],
    classes: CLASSES[client],
  });

/** Downloads a client and its server if they are missing, and compiles the load program. */
export function install(client: JavaClient): void {
  classPath(client);
  if (client !== 'Rabbit' || existsSync(join(RABBIT_DIR, 'lib/rabbitmq/sbin'))) return;
  const server = `rabbitmq-server=${RABBIT_VERSION}`;
  runTool('micromamba', ['create', '-qy', '-p', RABBIT_DIR, '-c', 'conda-forge', server]);
}

/** The same for the v5 Java SDK and RocketMQ's proxy. */
export function installGrpc(): void {
  classPath('Grpc');
  classPath('Proxy');
}

/** The same for NATS and its Go client. */
export function installNats(): void {
  const server = `github.com/nats-io/nats-server/v2@v${NATS_VERSION}`;
  if (!existsSync(join(NATS_DIR, 'nats-server')))
    runTool('go', ['install', server], { env: { GOBIN: NATS_DIR } });
  const cwd = join(SOURCES, 'nats-load');
  runTool('go', ['build', '-mod=readonly', '-o', NATS_CLIENT, '.'], { cwd });
}
