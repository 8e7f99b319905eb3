import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { createLogger, keepHeapSmall, lowerPriority } from '@raftmq/base';
import type * as Console from '@raftmq/console';
import { aborted, type Command, type CommandContext, UsageError } from '../command.js';
import { checkConnection } from '../connection-check.js';
import { addressesOf, CLIENT_OPTIONS, tlsOf } from '../connection.js';

/** The server is a bundle of its own, so that the other commands do not load it. */
const BUNDLES = resolve(__dirname, '../bundle');

/** People log in as themselves, so the console takes no user. */
const { user: _user, 'password-file': _file, ...CLUSTER_OPTIONS } = CLIENT_OPTIONS;

/** `raftmq console`. */
export const consoleCommand: Command = {
  positionals: [],
  options: {
    host: {
      value: 'ADDRESS',
      doc: 'the address to listen on',
      default: '127.0.0.1',
      env: ['RAFTMQ_CONSOLE_HOST'],
    },
    // No variable: Kubernetes sets RAFTMQ_CONSOLE_PORT for a Service named raftmq-console.
    port: { value: 'PORT', doc: 'the port to listen on; 0 = any free port', default: '8080' },
    'read-only': { doc: 'refuse every change', env: ['RAFTMQ_CONSOLE_READ_ONLY'] },
    'allow-anonymous': {
      doc: 'serve other machines even if the cluster does not enforce authentication',
      env: ['RAFTMQ_CONSOLE_ALLOW_ANONYMOUS'],
    },
    'allowed-host': {
      value: 'NAME',
      doc: 'a host name by which browsers reach the console; localhost and IP addresses always work',
      multiple: true,
      env: ['RAFTMQ_CONSOLE_ALLOWED_HOSTS'],
    },
    'path-prefix': {
      value: 'PATH',
      doc: 'serve below this path, such as /mq',
      env: ['RAFTMQ_CONSOLE_PATH_PREFIX'],
    },
    'trusted-proxy': {
      value: 'ADDRESS',
      doc: 'the IP address or CIDR range of a proxy whose X-Forwarded-* headers are believed',
      multiple: true,
      env: ['RAFTMQ_CONSOLE_TRUSTED_PROXIES'],
    },
    'https-cert': { value: 'FILE', doc: 'serve HTTPS with this PEM certificate chain' },
    'https-key': { value: 'FILE', doc: 'the private key for --https-cert' },
    'log-format': {
      value: 'FORMAT',
      doc: 'text or json',
      choices: ['text', 'json'],
      default: 'text',
      env: ['RAFTMQ_LOG_FORMAT'],
    },
    ...CLUSTER_OPTIONS,
  },
  notes: [
    'If the cluster enforces authentication, you log in as one of its users and have the permissions of that user. Otherwise the console serves only this machine.',
    'The HTTP API is below /api/v1. /healthz and /metrics need no login.',
    'The console lowers its CPU priority (nice 10), so that brokers on the same machine run first.',
    'In an environment variable, separate several hosts or proxies with semicolons.',
  ],
  endsBySignal: true,
  isServer: true,
  // A server outlives every outage, so a delay needs no diagnosis.
  measures: true,
  run: runConsole,
};

async function runConsole({ options, output, signal, variables }: CommandContext): Promise<number> {
  if (options.has('https-cert') !== options.has('https-key'))
    throw new UsageError('--https-cert and --https-key must be used together');
  const listOf = (name: string): string[] =>
    options.list(name).flatMap((value) => value.match(/[^;,\s]+/g) ?? []);
  keepHeapSmall(variables);
  const { startConsole } = createRequire(__filename)(`${BUNDLES}/console.js`) as typeof Console;
  const logger = createLogger({
    level: 'info',
    format: options.choice('log-format', ['text', 'json']),
    fields: { role: 'console' },
  });
  const running = await startConsole({
    cluster: { ...addressesOf(options), tls: tlsOf(options) },
    host: options.required('host'),
    port: options.integer('port', 0, 65_535),
    readOnly: options.flag('read-only'),
    allowAnonymous: options.flag('allow-anonymous'),
    allowedHosts: listOf('allowed-host'),
    pathPrefix: options.text('path-prefix'),
    trustedProxies: listOf('trusted-proxy'),
    https: options.has('https-cert')
      ? { certificateFile: options.text('https-cert'), keyFile: options.text('https-key') }
      : null,
    pagesDirectory: `${BUNDLES}/console-web`,
    logger,
  });
  lowerPriority();
  output.data(`The console is at ${running.url}`);
  const problem = await Promise.race([checkConnection(options), aborted(signal).then(() => null)]);
  if (problem !== null)
    logger.warn({ error: problem.what, remedy: problem.remedy }, 'cannot reach the cluster');
  await aborted(signal);
  await running.stop();
  return 0;
}
