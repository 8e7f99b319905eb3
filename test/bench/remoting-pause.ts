/*
 * Measures how long Java remoting clients with default settings pause when the leader's process is
 * killed, and when its host disappears. Each of three hosts runs a broker and a NameServer, as after
 * `raftmq init`.
 *
 *   npm run bench -- remoting-pause [--fault kill|disappear] [--clients 10]
 *
 * A pause depends on when a client next polls its routes, so the clients start evenly spread over
 * that interval. Exits with code 1 if a client does not recover, or an acknowledged message is missing.
 */
import { writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { AdminClient } from '@raftmq/client';
import { say } from '../say.js';
import { Flow, flowClassPath, type FlowEvent } from '../soak/network/flow.js';
import { Machine, runOnSwitch, SCRATCH, until } from '../soak/network/machines.js';
import { RAFTMQ } from '../soak/programs.js';

const ROUTE_POLL_MS = 30_000;
const PASSWORD = 'a-dummy-password';

const { values } = parseArgs({
  options: {
    fault: { type: 'string', multiple: true, default: ['kill', 'disappear'] },
    clients: { type: 'string', default: '10' },
  },
});

function startHosts(fault: string) {
  const machines = [0, 1, 2].map((id) => new Machine(`${fault}-${id}`));
  const namesrv = machines.map(({ address }) => `${address}:9876`).join(';');
  const peers = machines.map(({ address }, id) => `${id}@${address}:10912@${address}:8081`);
  const secret = { RAFTMQ_CLUSTER_SECRET_FILE: `${SCRATCH}/secret` };
  writeFileSync(`${SCRATCH}/secret`, '0123456789abcdef'.repeat(4), { mode: 0o600 });
  const hosts = machines.map((machine, id) => ({
    machine,
    nameserver: machine.start([process.execPath, RAFTMQ, 'namesrv', '--metrics-port=5558'], secret),
    broker: machine.start([process.execPath, RAFTMQ, 'broker', `--node-id=${id}`], {
      ...secret,
      NAMESRV_ADDR: namesrv,
      RAFTMQ_PEERS: peers.join(';'),
      RAFTMQ_DATA_DIR: `${SCRATCH}/${machine.name}`,
      RAFTMQ_ACCESS_CONTROL: 'enforce',
      RAFTMQ_ADMIN_PASSWORD: PASSWORD,
    }),
  }));
  return { hosts, namesrv };
}

/** The longest time without an event that ends after the fault. */
function longestGapMs(events: readonly FlowEvent[], faultMs: number): number {
  return Math.max(
    ...events.slice(1).map(({ atMs }, i) => (atMs > faultMs ? atMs - events[i]!.atMs : 0)),
  );
}

function report(what: string, gapsMs: readonly number[]): void {
  const seconds = gapsMs.map((ms) => Math.round(ms / 1_000)).sort((a, b) => a - b);
  const median = (seconds[(seconds.length - 1) >> 1]! + seconds[seconds.length >> 1]!) / 2;
  say(`${what}: median ${median} s, longest ${seconds.at(-1)} s (${seconds.join(' ')})`);
}

async function measure(fault: string): Promise<void> {
  if (fault !== 'kill' && fault !== 'disappear')
    throw new Error(`--fault is "${fault}"; it must be kill or disappear`);
  const { hosts, namesrv } = startHosts(fault);
  const admin = new AdminClient({
    namesrv,
    credentials: { accessKey: 'admin', secretKey: PASSWORD },
  });
  await until(async () => {
    const { replicas, verdict } = await admin.cluster.diagnose();
    return replicas === 3 && verdict !== 'failing';
  }, 'the cluster serves requests');
  const topics = Array.from({ length: Number(values.clients) }, (_, i) => `topic-${i}`);
  for (const name of topics)
    await admin.topics.create({ name, type: 'NORMAL', queues: 4, permission: 6 });
  const clients = new Machine(`${fault}-clients`);
  const variables = { NAMESRV_ADDR: namesrv, ACCESS_KEY: 'admin', SECRET_KEY: PASSWORD };
  const flow = new Flow(clients, variables, topics, ROUTE_POLL_MS / topics.length);
  const flowsSince = (sinceMs: number) => (topic: string) =>
    flow.events('sent', topic).some(({ atMs }) => atMs > sinceMs + 3_000) &&
    flow.missing(topic, Date.now() - 2_000).length === 0;
  await until(() => topics.every(flowsSince(0)), 'all clients send and receive');
  await pause(5_000);

  const leader = hosts[(await admin.brokerGroups.list())[0]!.leaderId]!;
  admin.close();
  if (fault === 'disappear') leader.machine.disappear(clients);
  leader.broker.child.kill('SIGKILL');
  const faultMs = Date.now();
  await until(() => topics.every(flowsSince(faultMs)), 'all clients have recovered');
  flow.stop();
  for (const { broker, nameserver } of hosts)
    for (const { child } of [broker, nameserver]) child.kill('SIGKILL');
  for (const [who, event] of [
    ['producers', 'sent'],
    ['consumers', 'received'],
  ] as const)
    report(
      `${fault}, ${who}`,
      topics.map((topic) => longestGapMs(flow.events(event, topic), faultMs)),
    );
}

runOnSwitch(flowClassPath, async () => {
  for (const fault of values.fault) await measure(fault);
});
