import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { buildJava } from '../../conformance/harness/maven.js';
import { runTool } from '../../tools.js';

/** Where the other brokers are kept between runs. */
export const PEERS_DIR = join(CHECKOUT, '.build', 'peers');
const SOURCES = join(CHECKOUT, 'test', 'bench', 'peers', 'java');

/** The classes in `java/`, and their jar versions. Kafka's and RocketMQ's include the server. */
export const JARS = {
  Kafka: '4.4.0',
  Remoting: '5.5.0',
  Nats: '2.21.1',
  Rabbit: '5.38.0',
} as const;
export const NATS_VERSION = '2.15.3';
export const RABBIT_VERSION = '4.2.5';

export type JavaClient = keyof typeof JARS;

/** Builds the load program of a client unless it is up to date, and returns its class path. */
export const classPath = (client: JavaClient): string =>
  buildJava({
    directory: SOURCES,
    mavenArgs: [`-P${client}`, `-Dpeer.version=${JARS[client]}`],
    classes: ['Load', client, ...(client === 'Remoting' ? ['Pulls'] : [])],
  });

function run(command: string, ...args: string[]): void {
  runTool(command, args, { env: { GOBIN: PEERS_DIR } });
}

/** Downloads a client and its server if they are missing, and compiles the load program. */
export function install(client: JavaClient): void {
  classPath(client);
  if (client === 'Nats' && !existsSync(join(PEERS_DIR, 'nats-server')))
    run('go', 'install', `github.com/nats-io/nats-server/v2@v${NATS_VERSION}`);
  if (client === 'Rabbit' && !existsSync(join(PEERS_DIR, 'rabbitmq')))
    run(
      'micromamba',
      'create',
      '-qy',
      '-p',
      join(PEERS_DIR, 'rabbitmq'),
      '-c',
      'conda-forge',
      `rabbitmq-server=${RABBIT_VERSION}`,
    );
}
