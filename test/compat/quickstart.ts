/*
 * RocketMQ's quickstart, command by command, from the unpacked release archive. Each run has its own
 * network namespace, because the quickstart uses the default ports. It therefore has no network.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from '@jest/globals';
import { NAMESPACES } from '../bench/peers/isolated.js';
import { QUICK_JVM } from '../conformance/harness/maven.js';
import { launch, remotingJars, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { runTool } from '../tools.js';
import { testWith } from '../with-tools.js';

const MESSAGES = 1_000;

/** The two sources of the quickstart's producer and consumer. */
const CLIENTS = {
  'no Java': {
    needs: ['namespaces'],
    setup: `mkdir path; ln -s ${process.execPath} $(which sh nohup seq grep sleep tail) path; PATH=$PWD/path`,
    tools: 'sh bin/tools.sh',
    admin: 'bin/raftmq topic list',
    receivedId: /Receive New Messages.*msgId=(\w+)/g,
  },
  "RocketMQ's jars": {
    needs: ['jdk', 'maven', 'namespaces'],
    setup: `export ROCKETMQ_HOME=$HOME JAVA_OPT="${QUICK_JVM.join(' ')} -Duser.home=$HOME -Dcom.rocketmq.remoting.client.connect.timeout=30000"`,
    // After a JVM option, these two classes also come from the jars.
    tools: 'sh bin/tools.sh -Xmx512m',
    admin: 'sh bin/mqadmin topicList --namesrv localhost:9876',
    receivedId: /UNIQ_KEY=(\w+)/g,
  },
} as const;
type Clients = keyof typeof CLIENTS;

let work: string;
let archive: string;
beforeAll(() => {
  work = mkdtempSync(join(tmpdir(), 'raftmq-quickstart-'));
  archive = runTool(process.execPath, ['scripts/release-archive.mjs', work]).trim();
});
afterAll(() => rmSync(work, { recursive: true, maxRetries: 10 }));

/** Unpacks the release archive into a new directory outside the checkout, and returns its path. */
export function unpack(): string {
  const directory = mkdtempSync(join(work, 'unpacked-'));
  runTool('tar', ['-xzf', archive, '--strip-components=1'], { cwd: directory });
  return directory;
}

/** `tail_until` stands for the reader, who watches a file until the lines appear. */
function quickstart(clients: Clients, files: number): string {
  const { setup, tools, admin } = CLIENTS[clients];
  const withFile = (index: number): string => `
    nohup sh bin/mqbroker -n localhost:9876 -c ${index}.conf autoCreateTopicEnable=true > ${index}.out &
    tail_until 1 'The broker\\[.*\\] boot success' ${index}.out`;
  const booted = `tail_until 1 'The broker\\[broker-a, 127.0.0.1:10911\\] boot success' ~/logs/rocketmqlogs`;
  // The quickstart of RocketMQ 5 enables the proxy, and that of RocketMQ 4 has none.
  const withoutFile =
    clients === 'no Java'
      ? `nohup sh bin/mqbroker -n localhost:9876 &
         ${booted}/broker.log`
      : `nohup sh bin/mqbroker -n localhost:9876 --enable-proxy &
         ${booted}/proxy.log
         bin/raftmq topic list --endpoints localhost:8081`;
  return `
    ip link set lo up; hostname localhost; export HOME=$PWD; unset NAMESRV_ADDR JAVA_HOME ROCKETMQ_HOME NODE_PATH
    ${setup}
    tail_until() {
      for _ in $(seq 1500); do
        [ -f "$3" ] && [ "$(grep -c "$2" "$3")" -ge "$1" ] && return
        sleep 0.2
      done
      echo "$3 lacks $1 times: $2"; tail -n 20 "$3"; exit 1
    }
    nohup sh bin/mqnamesrv &
    tail_until 1 'The Name Server boot success' ~/logs/rocketmqlogs/namesrv.log
    ${files === 0 ? withoutFile : Array.from({ length: files }, (_, index) => withFile(index)).join('')}
    ${files > 1 ? `tail_until ${files} ' ready' ~/logs/rocketmqlogs/broker.log` : ''}
    export NAMESRV_ADDR=localhost:9876
    ${tools} org.apache.rocketmq.example.quickstart.Producer > sent 2>&1
    ${tools} org.apache.rocketmq.example.quickstart.Consumer > received 2>&1 &
    tail_until ${MESSAGES} 'Receive New Messages' received
    ${admin} | grep TopicTest
    kill $!
    sh bin/mqshutdown broker
    sh bin/mqshutdown namesrv
    wait
    echo finished`;
}

/** @param files the lines of each broker's file, separated by spaces; none for the defaults */
export function testQuickstart(clients: Clients, layout: string, files: readonly string[]): void {
  testWith(...CLIENTS[clients].needs)(
    `RocketMQ's quickstart with ${clients} and ${layout}`,
    async () => {
      const sandbox = unpack();
      const idsIn = (name: string, pattern: RegExp): Set<string> =>
        new Set(
          [...readFileSync(join(sandbox, name), 'utf8').matchAll(pattern)].map(([, id]) => id!),
        );
      if (clients !== 'no Java') symlinkSync(remotingJars('5.5.0'), join(sandbox, 'lib'));
      for (const [index, text] of files.entries())
        writeFileSync(join(sandbox, `${index}.conf`), text.replaceAll(' ', '\n'));

      const args = [...NAMESPACES, 'bash', '-ec', quickstart(clients, files.length)];
      const { lines, ended } = launch('unshare', args, '', sandbox);
      await ended;
      expect(lines.join('\n')).toMatch(/\nfinished$/);
      const sent = idsIn('sent', /SEND_OK, msgId=(\w+)/g);
      expect(sent.size).toBe(MESSAGES);
      expect(idsIn('received', CLIENTS[clients].receivedId)).toEqual(sent);
      const stops = lines.filter((line) => line.startsWith('Send shutdown request to mq'));
      expect(stops).toHaveLength(Math.max(files.length, 1) + 1);
    },
    SUITE_TIMEOUT_MS,
  );
}
