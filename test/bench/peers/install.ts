import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';

/** Where the other brokers are kept between runs. */
export const HOME = join(CHECKOUT, '.build', 'peers');
const SOURCES = join(CHECKOUT, 'test', 'bench', 'peers', 'java');

/** Classes in `java/`, and the version of their jars. Those of Kafka and RocketMQ have the server, too. */
export const JARS = { Kafka: '4.4.0', Remoting: '5.5.0', Nats: '2.21.1', Rabbit: '5.38.0' };
export const NATS_VERSION = '2.15.3';
export const RABBIT_VERSION = '4.2.5';

export type JavaClient = keyof typeof JARS;

export const classPath = (client: JavaClient): string => `${HOME}/${client}:${HOME}/${client}/*`;

function run(command: string, ...args: string[]): void {
  execFileSync(command, args, { stdio: 'inherit', env: { ...process.env, GOBIN: HOME } });
}

/** Fetches a client and its server, unless they are there, and compiles our program with it. */
export function install(client: JavaClient): void {
  const folder = join(HOME, client);
  const goal = 'org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies';
  const wanted = [`-P${client}`, `-Dpeer.version=${JARS[client]}`, `-DoutputDirectory=${folder}`];
  run('mvn', '-q', '-B', '-f', SOURCES, goal, ...wanted);
  const names = ['Load', client, ...(client === 'Remoting' ? ['Pulls'] : [])];
  const sources = names.map((name) => join(SOURCES, `${name}.java`));
  run('javac', '-proc:none', '-cp', classPath(client), '-d', folder, ...sources);
  if (client === 'Nats' && !existsSync(join(HOME, 'nats-server')))
    run('go', 'install', `github.com/nats-io/nats-server/v2@v${NATS_VERSION}`);
  if (client === 'Rabbit' && !existsSync(join(HOME, 'rabbitmq')))
    run(
      'micromamba',
      'create',
      '-qy',
      '-p',
      join(HOME, 'rabbitmq'),
      '-c',
      'conda-forge',
      `rabbitmq-server=${RABBIT_VERSION}`,
    );
}
