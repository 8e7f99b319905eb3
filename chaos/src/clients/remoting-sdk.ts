import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Job } from './job.js';
import { type Incoming, type Sdk } from './sdk.js';

const TUNING = [
  '-Dchaos.tuned=true',
  '-Drocketmq.client.rebalance.waitInterval=3000',
  // The default of 3 s includes the time that a busy JVM needs to load Netty.
  '-Dcom.rocketmq.remoting.client.connect.timeout=10000',
];

/**
 * RocketMQ's Java remoting client, in a JVM that runs RemotingClient.java. The JVM exits with this
 * process. If it exits first, an uncaught error ends this process.
 */
export function remotingSdk({
  remotingJars,
  hasRemotingDefaults,
  nameServers,
  logDirectory,
  login,
}: Job): Sdk {
  const options = [
    ...['-Xmx256m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'],
    // The client writes its log to logs/rocketmqlogs below `user.home`.
    `-Duser.home=${logDirectory}`,
    `-Dtls.enable=${Boolean(login.tls)}`,
    '-Drocketmq.message.compressType=ZSTD',
    ...(hasRemotingDefaults ? [] : TUNING),
  ];
  const program = ['-cp', join(remotingJars!, '*'), join(__dirname, 'RemotingClient.java')];
  const jvm = spawn('java', [...options, ...program, nameServers!], {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: {
      ...process.env,
      ACCESS_KEY: login.credentials?.accessKey,
      SECRET_KEY: login.credentials?.secretKey,
    },
  });
  jvm.once('exit', (code, signal) => {
    throw new Error(`the JVM exited with ${signal ?? code}`);
  });

  const pending = new Map<string, (isOk: boolean, text: string) => void>();
  const listeners = new Map<string, (message: Incoming) => void>();
  let lastId = 0;
  createInterface({ input: jvm.stdout }).on('line', (line) => {
    const [kind, id = '', ...words] = line.split(' ');
    if (kind === 'ok' || kind === 'error') {
      pending.get(id)!(kind === 'ok', words.join(' '));
      pending.delete(id);
    } else if (kind === 'got') {
      const [offset, attempt, failed, body = ''] = words;
      listeners.get(id)!({
        body: Buffer.from(body, 'base64'),
        queue: null,
        offset: Number(offset),
        attempt: Number(attempt),
        failed: failed === 'true',
      });
    } else process.stderr.write(`${line}\n`);
  });
  const call = (...words: readonly (string | boolean)[]): Promise<number> =>
    new Promise((resolve, reject) => {
      const id = String(++lastId);
      pending.set(id, (isOk, text) => (isOk ? resolve(Number(text)) : reject(new Error(text))));
      jvm.stdin.write(`${[id, ...words].join(' ')}\n`);
    });

  return {
    async sender(topics) {
      for (const topic of topics) await call('route', topic);
      return {
        send: ({ topic, messageGroup = '', body }) =>
          call('send', topic, messageGroup, body.toString('base64')),
      };
    },
    async listen(topic, group, take, isOrderly) {
      const member = String(++lastId);
      listeners.set(member, take);
      await call('join', member, topic, group, isOrderly);
      return () => call('leave', member);
    },
    // The client reports only the result of its last attempt, so no error is definite.
    isRefusal: () => false,
  };
}
