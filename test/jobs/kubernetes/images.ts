/* Builds the helper images of the Kubernetes test from this machine's programs, without a registry. */
import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { remotingClassPath } from '../../conformance/remoting/java.js';
import { runTool } from '../../tools.js';

const WORK = join(CHECKOUT, '.build', 'kubernetes');
const CONFORMANCE = join(CHECKOUT, 'test', 'conformance');
const PATH = 'PATH=/usr/local/bin:/usr/bin:/opt/java/bin';
/** What the clients and the test run in a container. */
const UTILITIES = ['env', 'sh'];

export interface Image {
  /** `REPOSITORY:TAG`. The tag depends on the content. */
  readonly name: string;
  /** A file in the format of `docker save`. */
  readonly archive: string;
}

function digestOf(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex');
}

function copy(from: string, root: string, to: string): void {
  cpSync(from, join(root, to), { recursive: true, dereference: true });
}

function write(root: string, path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

function which(command: string): string {
  return realpathSync(runTool('sh', ['-c', `command -v ${command}`]).trim());
}

/** Copies the shared libraries that these programs load. */
function copyLibraries(root: string, programs: readonly string[]): void {
  const lines = runTool('ldd', programs).matchAll(/^\t(?:\S+ => )?(\/\S+)/gm);
  for (const path of new Set(Array.from(lines, (match) => match[1]!)))
    if (!path.startsWith(root)) copy(realpathSync(path), root, path);
}

function npmInstall(directory: string, spec: string): void {
  write(directory, 'package.json', '{}');
  const quiet = ['--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error'];
  runTool('npm', ['install', ...quiet, spec], { cwd: directory });
}

/** Returns the file of a layer, and calls `fill` if no earlier run had the same inputs and code. */
function layer(inputs: readonly string[], fill: (root: string) => void): string {
  const key = [readFileSync(__filename, 'utf8'), ...inputs].join();
  const file = join(WORK, `${digestOf(key).slice(0, 16)}.tar`);
  if (existsSync(file)) return file;
  mkdirSync(WORK, { recursive: true });
  const root = mkdtempSync(join(WORK, 'root-'));
  fill(root);
  runTool('tar', ['-cf', `${root}.tar`, '-C', root, '--owner=0', '--group=0', '--mode=a+rX', '.']);
  renameSync(`${root}.tar`, file);
  rmSync(root, { recursive: true });
  return file;
}

/** Writes the archive of an image to `directory`. */
function image(
  directory: string,
  repository: string,
  layers: readonly string[],
  config: object,
  tag = '',
): Image {
  const digests = layers.map((file) => `sha256:${runTool('sha256sum', [file]).slice(0, 64)}`);
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const rootfs = { type: 'layers', diff_ids: digests };
  const text = JSON.stringify({ architecture, os: 'linux', config, rootfs });
  const name = `localhost/${repository}:${tag || `t${digestOf(text).slice(0, 12)}`}`;
  const files = layers.map((file) => file.slice(WORK.length + 1));
  write(directory, 'config.json', text);
  const manifest = [{ Config: 'config.json', RepoTags: [name], Layers: files }];
  write(directory, 'manifest.json', JSON.stringify(manifest));
  const archive = join(directory, `${repository}.image`);
  runTool('tar', [
    '-cf',
    archive,
    '-C',
    directory,
    'manifest.json',
    'config.json',
    '-C',
    WORK,
    ...files,
  ]);
  return { name, archive };
}

function nodeLayer(): string {
  return layer(['node', process.version, '/tmp', ...UTILITIES], (root) => {
    const programs = UTILITIES.map((name) => `/usr/bin/${name}`);
    for (const program of programs) copy(realpathSync(program), root, program);
    copy(process.execPath, root, '/usr/local/bin/node');
    copyLibraries(root, [process.execPath, ...programs]);
    symlinkSync('usr/bin', join(root, 'bin'));
    mkdirSync(join(root, 'tmp'));
    chmodSync(join(root, 'tmp'), 0o1777);
    write(root, '/etc/passwd', 'node:x:1000:1000::/tmp:/bin/sh\n');
    write(root, '/etc/nsswitch.conf', 'hosts: files dns\n');
  });
}

/** The process that holds the namespaces of a pod. */
export function pauseImage(directory: string): Image {
  const source =
    '#include <signal.h>\n#include <unistd.h>\nint main() { signal(SIGCHLD, SIG_IGN); for (;;) pause(); }\n';
  const program = layer([source], (root) => {
    write(root, 'pause.c', source);
    runTool('cc', ['-static', '-o', 'pause', 'pause.c'], { cwd: root });
  });
  return image(directory, 'pause', [program], { Entrypoint: ['/pause'], User: '65535' }, 'test');
}

/** The official Node.js SDK, the Java remoting client, and SeaweedFS as an S3 server. */
export function clientsImage(directory: string): Image {
  const [classes = '', jars = ''] = remotingClassPath('5.5.0').split(delimiter);
  const jdk = dirname(dirname(which('javac')));
  const { devDependencies } = JSON.parse(readFileSync(join(CHECKOUT, 'package.json'), 'utf8'));
  const sdk = `rocketmq-client-nodejs@${devDependencies['rocketmq-client-nodejs']}`;
  const runtimes = layer([jdk, jars, sdk], (root) => {
    for (const path of ['bin/java', 'conf']) copy(join(jdk, path), root, `/opt/java/${path}`);
    // Some links lead to optional packages that are not installed.
    runTool(
      'sh',
      ['-c', 'find -L lib -type f -exec cp -L --parents -t "$0" {} +', `${root}/opt/java`],
      { cwd: jdk },
    );
    copyLibraries(root, [`${root}/opt/java/bin/java`, `${root}/opt/java/lib/server/libjvm.so`]);
    copy(dirname(jars), root, '/opt/jars');
    copy(which('weed'), root, '/usr/local/bin/weed');
    npmInstall(join(root, 'opt/node'), sdk);
  });
  const scripts = ['sdk.cjs', 'kubernetes.cjs'].map((name) => join(CONFORMANCE, 'node-sdk', name));
  const addon = require.resolve(`@node-rs/crc32-linux-${process.arch}-gnu`);
  const programs = layer(
    [addon, classes, ...scripts.map((one) => readFileSync(one, 'utf8'))],
    (root) => {
      copy(classes, root, '/opt/classes');
      copyLibraries(root, [addon]);
      for (const script of scripts) copy(script, root, `/opt/node/${script.split('/').at(-1)!}`);
    },
  );
  const Env = [PATH, 'HOME=/tmp', 'LD_LIBRARY_PATH=/opt/java/lib'];
  return image(directory, 'clients', [nodeLayer(), runtimes, programs], { User: '1000', Env });
}
