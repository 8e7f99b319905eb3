import { spawnSync } from 'node:child_process';
import { CHECKOUT } from '../../checkout.js';
import { output } from '../programs.js';
import { say } from '../../say.js';

/** Differs from the project name in `compose.yaml`, because the volumes are removed at the end. */
const PROJECT = 'raftmq-trial';
export const NETWORK = `${PROJECT}_default`;

export const containerOf = (service: string): string => `${PROJECT}-${service}-1`;
export const docker = (...args: string[]): Promise<string> => output('docker', ...args);

/** Builds the image as described in docs/operate/compose.md, and returns its name. */
export async function buildImage(): Promise<string> {
  say('building the image');
  await output(process.execPath, 'scripts/pack.mjs', '--as-built');
  await docker('build', '-f', 'deploy/Dockerfile', '-t', PROJECT, '.build/packages');
  return PROJECT;
}

/**
 * Starts `deploy/compose.yaml` and waits until it is healthy. All of it is removed when this process ends.
 * @param args for `up`, such as services
 * @param overrides further Compose files
 */
export async function composeUp(
  image: string,
  args: readonly string[],
  ...overrides: string[]
): Promise<void> {
  process.env['RAFTMQ_IMAGE'] = image;
  // The senders have no credentials. In audit mode, the brokers still check each request.
  process.env['RAFTMQ_ACCESS_CONTROL'] = 'audit';
  process.env['RAFTMQ_ALLOW_ANONYMOUS'] = 'true';
  const compose = [
    'compose',
    '--progress=quiet',
    '-p',
    PROJECT,
    ...['deploy/compose.yaml', ...overrides].flatMap((file) => ['-f', file]),
  ];
  const down = (): void =>
    void spawnSync('docker', [...compose, 'down', '--volumes', '--timeout', '0'], {
      cwd: CHECKOUT,
    });
  down();
  process.on('exit', down);
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
  await docker(...compose, 'up', '--wait', ...args);
}

/** @param format a template of `docker inspect` */
export function inspect(service: string, format: string): Promise<string> {
  return docker('inspect', '--format', format, containerOf(service));
}
