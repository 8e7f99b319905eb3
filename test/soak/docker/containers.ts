import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { errorText } from '@raftmq/base';
import { CHECKOUT } from '../../checkout.js';
import { output } from '../programs.js';
import { say } from '../../say.js';

/** Differs from the project name in `compose.yaml`, because the volumes are removed at the end. */
const PROJECT = 'raftmq-trial';
const DOCKERFILE = 'deploy/Dockerfile';
/** With this host and tag, neither Compose nor Kubernetes looks for the image in a registry. */
const IMAGE = 'localhost/raftmq:test';
export const NETWORK = `${PROJECT}_default`;

export const containerOf = (service: string): string => `${PROJECT}-${service}-1`;
export const docker = (...args: string[]): Promise<string> => output('docker', ...args);

/** Pulls the base image unless it is present. A stand-in under its name does not count. */
async function pullBase(base: string): Promise<void> {
  const config = await docker('image', 'inspect', '--format={{json .Config}}', base).catch(
    () => null,
  );
  if (config === null || config.includes('raftmq.stand-in')) await docker('pull', base);
}

/**
 * Builds `deploy/Dockerfile` from the current build output, and returns the name of the image. If the
 * base image is neither present nor can be pulled, builds on a stand-in for it. Several processes
 * can call this function at the same time.
 */
export async function buildImage(): Promise<string> {
  const base = /^FROM (\S+)/m.exec(readFileSync(join(CHECKOUT, DOCKERFILE), 'utf8'))![1]!;
  const pullError = await pullBase(base).then(() => null, errorText);
  const context = mkdtempSync(join(tmpdir(), 'raftmq-image-'));
  const args = ['-f', DOCKERFILE, '-t', IMAGE, context];
  try {
    await output(
      process.execPath,
      'scripts/pack.mjs',
      '--as-built',
      '--only=cli',
      `--out=${context}`,
    );
    if (pullError === null) {
      say(`building ${DOCKERFILE} on ${base}`);
      await docker('build', ...args);
    } else {
      say(pullError.trim());
      say(`building ${DOCKERFILE} on a local stand-in, because ${base} cannot be pulled`);
      await output('bash', 'test/soak/docker/build-on-stand-in.sh', base, ...args);
    }
  } finally {
    rmSync(context, { recursive: true });
  }
  return IMAGE;
}

/**
 * Starts `deploy/compose.yaml` and waits until it is healthy. All of it is removed when this process ends;
 * after a failure, the end of each container's log is printed first.
 * @param args for `up`, such as services
 * @param overrides further Compose files
 * @returns a function that starts services again, with empty volumes
 */
export async function composeUp(
  image: string,
  args: readonly string[],
  ...overrides: string[]
): Promise<(services: readonly string[]) => Promise<void>> {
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
  return async (services) => {
    await docker('rm', '--force', ...services.map(containerOf));
    await docker('volume', 'rm', ...services.map((service) => `${PROJECT}_${service}`));
    await docker(...compose, 'up', '--detach', ...services);
  };
}

/** @param format a template of `docker inspect` */
export function inspect(service: string, format: string): Promise<string> {
  return docker('inspect', '--format', format, containerOf(service));
}
