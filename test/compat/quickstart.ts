/*
 * RocketMQ's quickstart, command by command, with our start scripts and RocketMQ's example
 * programs. Each run has its own network namespace, because the quickstart uses the default ports.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from '@jest/globals';
import { NAMESPACES } from '../bench/peers/isolated.js';
import { QUICK_JVM } from '../conformance/harness/maven.js';
import { launch, remotingJars, SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { RAFTMQ } from '../harness/index.js';
import { testWith } from '../with-tools.js';

const MESSAGES = 1_000;

/** `tail_until` stands for the reader, who watches a file until the lines appear. */
function quickstart(files: number): string {
  const withFile = (index: number): string => `
    nohup sh bin/mqbroker -n localhost:9876 -c ${index}.conf autoCreateTopicEnable=true > ${index}.out &
    tail_until 1 'The broker\\[.*\\] boot success' ${index}.out`;
  const withoutFile = `
    nohup sh bin/mqbroker -n localhost:9876 --enable-proxy &
    tail_until 1 'The broker\\[broker-a, 127.0.0.1:10911\\] boot success' ~/logs/rocketmqlogs/proxy.log
    node bin/raftmq.js topic list --endpoints localhost:8081`;
  return `
    ip link set lo up; hostname localhost; export HOME=$PWD; unset NAMESRV_ADDR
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
    sh bin/tools.sh org.apache.rocketmq.example.quickstart.Producer > sent 2>&1
    sh bin/tools.sh org.apache.rocketmq.example.quickstart.Consumer > received 2>&1 &
    tail_until ${MESSAGES} 'Receive New Messages' received
    kill -9 $!
    sh bin/mqshutdown broker
    sh bin/mqshutdown namesrv
    wait
    echo finished`;
}

/** @param files the lines of each broker's file, separated by spaces; none for the defaults */
export function testQuickstart(layout: string, files: readonly string[]): void {
  testWith('jdk', 'maven', 'namespaces')(
    `RocketMQ's quickstart with ${layout}`,
    async () => {
      const sandbox = mkdtempSync(join(tmpdir(), 'raftmq-quickstart-'));
      const idsIn = (name: string, pattern: RegExp): Set<string> =>
        new Set(
          [...readFileSync(join(sandbox, name), 'utf8').matchAll(pattern)].map(([, id]) => id!),
        );
      try {
        mkdirSync(join(sandbox, 'bin'));
        for (const name of ['mqnamesrv', 'mqbroker', 'mqshutdown', 'raftmq.js'])
          symlinkSync(join(dirname(RAFTMQ), name), join(sandbox, 'bin', name));
        const java = `java ${QUICK_JVM.join(' ')} -Duser.home="$HOME" -Dcom.rocketmq.remoting.client.connect.timeout=30000`;
        writeFileSync(
          join(sandbox, 'bin', 'tools.sh'),
          `exec ${java} -cp "${remotingJars('5.5.0')}/*" "$@"\n`,
        );
        for (const [index, text] of files.entries())
          writeFileSync(join(sandbox, `${index}.conf`), text.replaceAll(' ', '\n'));

        const args = [...NAMESPACES, 'bash', '-ec', quickstart(files.length)];
        const { lines, ended } = launch('unshare', args, '', sandbox);
        await ended;
        expect(lines.join('\n')).toMatch(/\nfinished$/);
        const sent = idsIn('sent', /SEND_OK, msgId=(\w+)/g);
        expect(sent.size).toBe(MESSAGES);
        expect(idsIn('received', /UNIQ_KEY=(\w+)/g)).toEqual(sent);
        const stops = lines.filter((line) => line.startsWith('Send shutdown request to mq'));
        expect(stops).toHaveLength(Math.max(files.length, 1) + 1);
      } finally {
        rmSync(sandbox, { recursive: true, maxRetries: 10 });
      }
    },
    SUITE_TIMEOUT_MS,
  );
}
