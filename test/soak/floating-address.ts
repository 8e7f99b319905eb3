/*
 * Fails the holder of a floating address, which is also the leader, in five ways. The cluster is what
 * `raftmq init --floating-address` writes, with TLS and access control. Java remoting clients with
 * default settings send and consume normal, ordered, delayed and transactional messages.
 *
 *   npm run soak -- floating-address [FAULT...]
 *
 * Exits with code 1 if an acknowledged message is missing, an ordered queue is out of order, or a
 * client pauses for longer than its budget.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { BUDGETS } from '../budgets.js';
import { CHECKOUT } from '../checkout.js';
import { say } from '../say.js';
import { buildGo } from '../tools.js';
import { Flow, flowClassPath, QUEUES } from './network/flow.js';
import { FLOATING_ADDRESS, Installation, type Host } from './network/installation.js';
import { Machine, runOnSwitch, until } from './network/machines.js';

const GO_PROGRAM = join(CHECKOUT, '.build', 'go-flow');
/** `Flow.java` takes the kind of message from the name. */
const TOPICS = {
  normal: 'NORMAL',
  ordered: 'FIFO',
  delayed: 'DELAY',
  transactional: 'TRANSACTION',
} as const;
/** The consumers of the other topics also wait for a timer or a transaction check. */
const TIMED = ['normal', 'ordered'];
const FAULT_MS = 12_000;
/** Every client has asked for its routes again after this time. */
const ROUTE_POLL_MS = 32_000;

interface Stage {
  readonly site: Installation;
  readonly holder: Host;
  readonly clients: Machine;
}

interface Fault {
  /** Resolves when the fault has ended. */
  run(stage: Stage): Promise<unknown>;
  /** Without a budget, the clients pause for as long as the fault lasts. */
  readonly pauseMsMax?: number;
  /** The Go client waits 30 s for a pull whose connection was reset. */
  readonly coversGo?: true;
}

async function cut(machine: Machine, others: readonly Machine[]): Promise<void> {
  machine.isolate(true, others);
  await pause(FAULT_MS);
  machine.isolate(false, others);
}

const FAULTS: Readonly<Record<string, Fault>> = {
  kill: {
    run: ({ holder }) => holder.stop('broker').then(() => pause(FAULT_MS)),
    pauseMsMax: BUDGETS.failoverPauseMsMax,
  },
  host: {
    async run({ holder, clients }) {
      holder.machine.disappear(clients);
      await holder.powerOff();
      await pause(FAULT_MS);
      holder.machine.reappear(FLOATING_ADDRESS);
    },
    pauseMsMax: BUDGETS.failoverPauseMsMax,
  },
  // Two hosts hold the address until the old holder finds itself without a leader.
  'cut-from-replicas': {
    run: ({ site, holder }) =>
      cut(
        holder.machine,
        site.hosts.filter((host) => host !== holder).map(({ machine }) => machine),
      ),
  },
  'cut-from-clients': { run: ({ holder, clients }) => cut(holder.machine, [clients]) },
  restart: {
    run: ({ holder }) => holder.stop('broker', 'SIGTERM'),
    pauseMsMax: BUDGETS.restartPauseMsMax,
    coversGo: true,
  },
};

/** The first delivery of each message must follow that of the one before it in its queue. */
function checkOrder(flow: Flow): void {
  const bodies = [...new Set(flow.events('received', 'ordered').map(({ body }) => Number(body)))];
  const last = new Map<number, number>();
  for (const n of bodies) {
    const before = last.get(n % QUEUES) ?? -1;
    if (n < before) throw new Error(`ordered message ${n} was first delivered after ${before}`);
    last.set(n % QUEUES, n);
  }
}

async function main(): Promise<void> {
  const site = new Installation('host', '--floating-address', `${FLOATING_ADDRESS}/24`);
  await site.boot();
  await site.leader();
  for (const [name, type] of Object.entries({ ...TOPICS, go: 'NORMAL' } as const))
    await site.admin.topics.create({ name, type, queues: QUEUES, permission: 6 });
  const clients = new Machine('clients');
  const java = new Flow(clients, site.clientVariables, Object.keys(TOPICS));
  const go = new Flow(clients, site.clientVariables, ['go'], { program: GO_PROGRAM });
  const flows = [
    ...Object.keys(TOPICS).map((topic) => [java, topic] as const),
    [go, 'go'] as const,
  ];
  /** Waits until every client sends again, and has received all that was acknowledged by then. */
  const recovered = async (): Promise<number> => {
    const nowMs = Date.now();
    for (const [flow, topic] of flows)
      await until(() => flow.hasRecovered(topic, nowMs), `nothing of ${topic} is missing`);
    return nowMs;
  };
  await recovered();

  /** @returns the clients that have exceeded the budget */
  const stage = async (name: string): Promise<string[]> => {
    const fault = FAULTS[name]!;
    const holder = await site.leader();
    const fromMs = await recovered();
    await fault.run({ site, holder, clients });
    await site.boot();
    // The routes name the floating address again, and the clients return to it.
    if (name === 'restart') await pause(ROUTE_POLL_MS);
    const toMs = await recovered();
    checkOrder(java);
    const pauses = flows.flatMap(([flow, topic]) => {
      const { producerMs, consumerMs } = flow.pauses(topic, fromMs, toMs);
      const own = [
        [`${topic} producer`, producerMs] as const,
        [`${topic} consumer`, consumerMs] as const,
      ];
      return TIMED.includes(topic) || flow === go ? own : own.slice(0, 1);
    });
    const failed = flows
      .flatMap(([flow, topic]) => flow.events('failed', topic))
      .filter(({ atMs }) => atMs > fromMs);
    say(
      `${name}: ${pauses.map(([who, ms]) => `${who} ${(ms / 1_000).toFixed(1)} s`).join(', ')}; ${failed.length} sends failed`,
    );
    return pauses
      .filter(
        ([who, ms]) =>
          ms > (fault.pauseMsMax ?? Infinity) && (fault.coversGo || !who.startsWith('go')),
      )
      .map(([who]) => who);
  };
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(FAULTS);
  for (const name of names) {
    if (!(name in FAULTS))
      throw new Error(`there is no fault ${name}; use ${Object.keys(FAULTS).join(', ')}`);
    let slow = await stage(name);
    // A Java consumer that starts a request just as its connection is reset waits 30 s: see the guide.
    if (slow.length === 1 && slow[0]!.endsWith('consumer') && name !== 'restart')
      slow = await stage(name);
    if (slow.length > 0)
      throw new Error(`${name}: paused for too long: ${slow.join(', ')}\n${site.logs()}`);
  }
  say('No acknowledged message is missing, and the ordered queues are in order.');
}

runOnSwitch(() => {
  flowClassPath();
  buildGo(join(CHECKOUT, 'test', 'conformance', 'go-remoting', 'flow'), GO_PROGRAM);
}, main);
