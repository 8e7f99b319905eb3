/*
 * The table of all soak and benchmark programs. `npm run soak -- NAME [ARGS]` and
 * `npm run bench -- NAME [ARGS]` run one of them; each is also a job: see `jobs.ts`.
 * Each program describes its arguments at the top of its file, and exits with code 1 if it fails.
 */
import { compiled } from '../checkout.js';
import { EVENTS } from '../soak/client-events/lists.js';
import { type Tool } from '../tools.js';
import { type JobKind } from './job.js';
import { nodeCommand } from './sudo.js';

interface Program {
  /** Its source file, below `test/`. */
  readonly source: string;
  readonly kind: JobKind;
  readonly summary: string;
  /** Selects the load of its job, which has to fit on a machine with two cores. */
  readonly jobArgs?: string;
  /** Replaces its job by one job for each of these arguments, whose name ends with that argument. */
  readonly jobPerArg?: readonly string[];
  readonly tools?: readonly Tool[];
  readonly needsRoot?: true;
}

const SOAK: Readonly<Record<string, Program>> = {
  churn: {
    source: 'soak/churn/main.ts',
    kind: 'check',
    summary: 'memory levels off while each kind of resource is created and deleted in a loop',
  },
  'client-events': {
    source: 'soak/client-events/main.ts',
    kind: 'check',
    summary: 'all official clients, with default settings, through faults and operations',
    jobPerArg: EVENTS.map(({ name }) => name),
    tools: ['jdk', 'maven', 'go', 'python', 'keepalived', 'namespaces'],
    needsRoot: true,
  },
  compose: {
    source: 'soak/compose.ts',
    kind: 'check',
    summary: 'the Compose cluster through a leader kill and a partition',
    tools: ['docker'],
  },
  'compose-witness': {
    source: 'soak/compose.ts',
    kind: 'check',
    summary: 'the same; its job has two replicas and a witness in each broker group',
    jobArgs: '--witness',
    tools: ['docker'],
  },
  'compose-dashboard': {
    source: 'soak/compose.ts',
    kind: 'check',
    summary: 'the same; its job runs with Prometheus and the dashboard',
    jobArgs: '--dashboard',
    tools: ['docker'],
  },
  'fifo-order': {
    source: 'soak/fifo-order.ts',
    kind: 'check',
    summary: 'FIFO order while leaders and consumers are killed',
    jobArgs: '--messages 200000',
  },
  'full-disk': {
    source: 'soak/full-disk.ts',
    kind: 'check',
    summary: 'three full disks of 600 MiB accept sends again after the advice of doctor',
    tools: ['mkfs'],
    needsRoot: true,
  },
  'hostile-tenant': {
    source: 'soak/hostile-tenant/main.ts',
    kind: 'check',
    summary: 'a hostile tenant and an anonymous client at every listener, beside another tenant',
  },
  kubernetes: {
    source: 'jobs/kubernetes/main.ts',
    kind: 'check',
    summary: 'the Helm chart on a real Kubernetes, under the Node.js SDK and the Java client',
    jobArgs: 'rolling-update replicas drain delete-all backup',
    tools: ['cc', 'docker', 'jdk', 'maven', 'seaweedfs'],
    needsRoot: true,
  },
  'kubernetes-all': {
    source: 'jobs/kubernetes/main.ts',
    kind: 'check',
    summary: 'the same; its job runs all scenarios',
    tools: ['cc', 'docker', 'jdk', 'maven', 'seaweedfs'],
    needsRoot: true,
  },
  'large-backup': {
    source: 'soak/large-backup.ts',
    kind: 'check',
    summary: 'back up and restore gigabytes of messages',
    jobArgs: '--gb 2',
  },
  'many-clients': {
    source: 'soak/many-clients/main.ts',
    kind: 'check',
    summary: '1,000 gRPC consumers with TLS and access control connect, and disconnect at once',
  },
  'many-clients-busy': {
    source: 'soak/many-clients/main.ts',
    kind: 'check',
    summary: 'the same; its job has 500 consumers beside saturating producers',
    jobArgs: '--consumers 500 --ramp-seconds 10 --sends-in-flight 2048',
  },
  'many-clients-remoting': {
    source: 'soak/many-clients/main.ts',
    kind: 'check',
    summary: 'the same; its job has 2,000 remoting consumers',
    jobArgs: '--protocol remoting --consumers 2000 --ramp-seconds 40 --group-size 20',
  },
  'many-clients-5000': {
    source: 'soak/many-clients/main.ts',
    kind: 'measurement',
    summary: 'the same; its job reports the times of 5,000 consumers that connect at once',
    jobArgs: '--consumers 5000 --ramp-seconds 2 --measure',
  },
  'mutated-frames': {
    source: 'soak/mutated-frames.ts',
    kind: 'check',
    summary: 'fuzz the remoting protocol',
  },
  operators: {
    source: 'soak/operators.ts',
    kind: 'check',
    summary: 'operator commands while leaders are killed and paused',
  },
  overload: {
    source: 'soak/overload.ts',
    kind: 'check',
    summary: 'backpressure on brokers with little memory and CPU',
    jobArgs: '--seconds 120',
    needsRoot: true,
  },
  'overload-follower': {
    source: 'soak/overload.ts',
    kind: 'check',
    summary: 'the same; its job sends through a follower',
    jobArgs: '--seconds 120 --client follower',
    needsRoot: true,
  },
  'overload-java-grpc': {
    source: 'soak/overload.ts',
    kind: 'check',
    summary: 'the same; its job sends from the Java SDK',
    jobArgs: '--seconds 120 --client java-grpc',
    tools: ['jdk', 'maven'],
    needsRoot: true,
  },
  'overload-java-remoting': {
    source: 'soak/overload.ts',
    kind: 'check',
    summary: 'the same; its job sends from the Java remoting client',
    jobArgs: '--seconds 120 --client java-remoting',
    tools: ['jdk', 'maven'],
    needsRoot: true,
  },
  'published-ports': {
    source: 'soak/published-ports.ts',
    kind: 'check',
    summary: 'Java clients inside and outside the network of the Compose file, through a failover',
    tools: ['jdk', 'maven', 'namespaces'],
  },
  replicas: {
    source: 'soak/replicas.ts',
    kind: 'check',
    summary: 'add, remove and replace replicas under load',
  },
  'silent-clients': {
    source: 'soak/silent-clients.ts',
    kind: 'check',
    summary: 'thousands of idle Telemetry streams stay open',
    jobArgs: '--clients 2000',
  },
  'small-memory': {
    source: 'soak/small-memory.ts',
    kind: 'check',
    summary: 'broker memory under sustained load, with full caches and at the smallest limit',
    jobArgs: '--minutes 5',
    needsRoot: true,
  },
  'witness-load': {
    source: 'soak/witness-load.ts',
    kind: 'check',
    summary: 'saturating producers cost two replicas and a witness no copy',
  },
};

const BENCH: Readonly<Record<string, Program>> = {
  'access-control': {
    source: 'bench/access-control.ts',
    kind: 'check',
    summary: 'CPU cost of authentication and 1,000 ACL entries per send',
  },
  console: {
    source: 'bench/console.ts',
    kind: 'measurement',
    summary: 'list times and send latency with many topics, groups and open consoles',
  },
  'console-memory': {
    source: 'bench/console.ts',
    kind: 'check',
    summary: 'the same; its job checks only the memory of the console',
    jobArgs: '--memory-minutes 10',
  },
  crowd: {
    source: 'bench/crowd.ts',
    kind: 'measurement',
    summary: 'send rate and pauses with many topics and consumers',
  },
  'lite-topics': {
    source: 'bench/lite-topics.ts',
    kind: 'check',
    summary: 'memory and send latency with many lite topics',
  },
  'log-repair': {
    source: 'bench/log-repair.ts',
    kind: 'check',
    summary: 'bytes transferred to repair one damaged entry in a log of 1 GiB',
  },
  'migration-status': {
    source: 'bench/migration-status.ts',
    kind: 'check',
    summary: 'the time of migrate status with 500 topics, which must cause no failed send',
    tools: ['jdk', 'maven', 'namespaces'],
  },
  'noisy-tenant': {
    source: 'bench/noisy-tenant.ts',
    kind: 'measurement',
    summary: 'send latency beside a tenant that floods at ten times its quota',
  },
  stalls: {
    source: 'bench/stalls/main.ts',
    kind: 'check',
    summary: 'the longest turn of the event loop during the largest requests',
  },
  peers: {
    source: 'bench/peers/main.ts',
    kind: 'measurement',
    summary: 'comparison with RocketMQ, Kafka, NATS and RabbitMQ',
    jobArgs: '--warm-up-seconds 2 --rounds 1 --turn-seconds 0.5',
    tools: ['jdk', 'maven', 'go', 'micromamba', 'namespaces'],
  },
  regression: {
    source: 'bench/regression.ts',
    kind: 'check',
    summary:
      'CPU time per message, and the shares of a saturated broker, compared with the baseline',
  },
  scrub: {
    source: 'bench/scrub.ts',
    kind: 'check',
    summary: 'CPU cost of the background scrub per send',
  },
  witness: {
    source: 'bench/witness.ts',
    kind: 'check',
    summary: 'CPU time and disk space of two replicas and a witness, compared with three replicas',
  },
  timers: {
    source: 'bench/timers.ts',
    kind: 'check',
    summary: 'accuracy and memory of delayed messages',
  },
};

export const PROGRAMS = { soak: SOAK, bench: BENCH };

/** The command line that runs a program, with `sudo` if the program needs it. */
export function commandOf(program: Program, args: readonly string[]): [string, string[]] {
  return nodeCommand([compiled(program.source), ...args], program.needsRoot === true);
}
