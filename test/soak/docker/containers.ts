import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '@raftmq/base';
import { CHECKOUT } from '../../checkout.js';
import { productImage } from '../../jobs/kubernetes/images.js';
import { output } from '../programs.js';
import { say } from '../../say.js';

/** Differs from the project name in `compose.yaml`, because the volumes are removed at the end. */
const PROJECT = 'raftmq-trial';
const DOCKERFILE = 'deploy/Dockerfile';
export const NETWORK = `${PROJECT}_default`;

export const containerOf = (service: string): string => `${PROJECT}-${service}-1`;
export const docker = (...args: string[]): Promise<string> => output('docker', ...args);

/**
 * Builds the image as described in docs/operate/compose.md, and returns its name. If the base image
 * is neither present nor can be pulled, assembles the image from this machine's programs instead.
 */
export async function buildImage(): Promise<string> {
  const base = /^FROM (\S+)/m.exec(readFileSync(join(CHECKOUT, DOCKERFILE), 'utf8'))![1]!;
  try {
    await docker('image', 'inspect', base).catch(() => docker('pull', base));
  } catch (error) {
    say(errorText(error).trim());
    say(`building the image from this machine's programs; this does not test ${DOCKERFILE}`);
    const { name, archive } = productImage();
    await docker('load', '--input', archive);
    return name;
  }
  say('building the image');
  await output(process.execPath, 'scripts/pack.mjs', '--as-built');
  await docker('build', '-f', DOCKERFILE, '-t', PROJECT, '.build/packages');
  return PROJECT;
}

/**
 * Starts `deploy/compose.yaml` and waits until it is healthy. All of it is removed when this process ends;
 * after a failure, the end of each container's log is printed first.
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
  process.on('exit', (code) => {
    if (code !== 0)
      spawnSync('docker', [...compose, 'logs', '--tail=50'], { cwd: CHECKOUT, stdio: 'inherit' });
    down();
  });
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
  await docker(...compose, 'up', '--wait', ...args);
}

/** @param format a template of `docker inspect` */
export function inspect(service: string, format: string): Promise<string> {
  return docker('inspect', '--format', format, containerOf(service));
}
