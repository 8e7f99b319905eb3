/* Runs the official rocketmq-exporter against three replicas. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { CHECKOUT } from '../checkout.js';
import { launch, remotingJava } from '../conformance/remoting/java.js';
import { startCluster } from '../harness/index.js';
import { say } from '../say.js';

const TIMEOUT_MS = 300_000;
const TASKS = [
  'TopicOffset',
  'Producer',
  'ConsumerOffset',
  'BrokerStatsTopic',
  'BrokerStats',
  'BrokerRuntimeStats',
];

/** After `Watched`, which sends two messages and gives one up. null = any value above 0. */
const EXPECTED: Readonly<Record<string, number | null>> = {
  producer_offset: 2,
  producer_tps: null,
  producer_message_size: null,
  consumer_offset: 2,
  consumer_tps: null,
  consumer_message_size: null,
  group_count: 1,
  group_diff: 0,
  send_back_nums: 1,
  topic_dlq_offset: 1,
  broker_tps: null,
  broker_qps: null,
  brokeruntime_msg_put_total_today_now: 2,
  brokeruntime_msg_gettotal_today_now: null,
  brokeruntime_put_tps600: null,
  brokeruntime_getfound_tps600: null,
  brokeruntime_commitlog_maxoffset: null,
  brokeruntime_commitlogdir_capacity_free: null,
  brokeruntime_earliest_message_timestamp: null,
  brokeruntime_putmessage_entire_time_max: null,
};

/**
 * Checks that the exporter reports what a producer and a consumer did, and logs no error.
 *
 * @param classPath the exporter's classes and jars, built from source
 */
export async function checkExporter(classPath: string): Promise<void> {
  const java = remotingJava('5.5.0');
  const cluster = await startCluster({ dev: true });
  const namesrv = cluster.nameserver.grpc;
  const ports = new PortAllocator(loopbackPortIsFree, Math.random);
  const port = await ports.any();
  const exporter = launch(
    'java',
    [
      ...['-XX:TieredStopAtLevel=1', `-Duser.home=${join(CHECKOUT, '.build', 'exporter')}`],
      ...['-cp', classPath, 'org.apache.rocketmq.exporter.RocketMQExporterApplication'],
      ...['--server.address=127.0.0.1', `--server.port=${port}`],
      ...[`--grpc.server.port=${await ports.any()}`, `--rocketmq.config.namesrvAddr=${namesrv}`],
      ...TASKS.map((task) => `--task.collect${task}.cron=0/5 * * * * ?`),
    ],
    namesrv,
  );
  const running = [exporter];
  const missing = new Set(Object.keys(EXPECTED));
  let page = '';
  const scrape = async (): Promise<boolean> => {
    await pause(1_000);
    page = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    for (const [, name = '', value] of page.matchAll(/^rocketmq_(\w+)\{.*\} (\S+)$/gm)) {
      const expected = EXPECTED[name];
      const fits = expected === null ? Number(value) > 0 : Number(value) === expected;
      if (fits && missing.delete(name)) say(`OK rocketmq_${name} ${value}`);
    }
    return missing.size === 0;
  };
  try {
    const hasLogged = (text: string): boolean => exporter.lines.some((line) => line.includes(text));
    await waitFor(
      () => hasLogged('Started Rocket') || hasLogged('Application run failed'),
      'the exporter starts',
      TIMEOUT_MS,
    );
    if (!hasLogged('Started Rocket'))
      throw new Error(`the exporter did not start:\n${exporter.lines.join('\n')}`);
    running.push(java(namesrv, 'Watched'));
    await waitFor(scrape, 'all figures are exported', TIMEOUT_MS / 2);
    say(`${new Set(page.match(/^rocketmq_\w+/gm)).size} metrics have values`);
  } finally {
    for (const name of missing) say(`FAILED ${name}`);
    for (const one of running) one.kill();
    await cluster.stop();
  }
  // The exporter logs an error while the cluster has no topic yet.
  expect(exporter.lines.filter((line) => /ERROR(?!.*topic list is empty)/.test(line))).toEqual([]);
}
