/*
 * The tier of each job, its timing, its minutes and the folders that it covers: see `Job`.
 *
 * Give a folder to the jobs that are the most likely to find its faults, and not to every job that
 * runs its code: `npm run job -- --changed` should take about 30 minutes for a typical change.
 */
import { type Timing } from './job.js';

export type Row = readonly [timing: Timing, minutes: number, ...covers: string[]];

const below =
  (parent: string) =>
  (...names: string[]): string[] =>
    names.map((name) => `${parent}/${name}`);
const packages = below('packages');
const api = below('packages/broker/src/api');
const base = below('packages/base/src');
const broker = below('packages/broker/src');
const cli = below('packages/cli/src');
const cluster = below('packages/broker/src/cluster');
const conformance = below('test/conformance');
const leader = below('packages/broker/src/leader');
const rpc = below('packages/rpc/src');
const store = below('packages/broker-store/src');

const NATIVE = ['packages/broker-store/native', 'package-lock.json'];
const ARCHIVES = ['scripts/release-archive.mjs', 'scripts/archive-formats.mjs'];
const IMAGE = ['deploy/Dockerfile', 'packages/cli/bin'];
const TOOL_REQUESTS = ['config', 'deletions', 'metadata', 'queries', 'status'].flatMap((name) =>
  api(`remoting/tool-${name}.ts`),
);

/** The checks that a release needs. They start in this order. */
export const RELEASE: Readonly<Record<string, Row>> = {
  packages: [
    'untimed',
    1.5,
    ...packages('cli', 'client', 'console', 'testkit'),
    'scripts',
    'package-lock.json',
  ],
  alerts: ['untimed', 0.5, 'deploy/prometheus'],
  'native-libraries': ['untimed', 0.5, ...NATIVE],
  'older-linux': ['untimed', 0.5, ...NATIVE, ...ARCHIVES],
  arm64: ['untimed', 1.5, ...NATIVE, ...ARCHIVES],
  windows: ['untimed', 2.5, ...NATIVE, ...ARCHIVES, ...base('os'), 'test/wine'],
  mqadmin: ['untimed', 2.5, ...TOOL_REQUESTS, 'packages/start-scripts'],
  'secured-clients': ['untimed', 2.5, 'packages/auth', ...rpc('tls'), ...leader('users')],
  'remoting-java': ['untimed', 5, ...rpc('remoting'), ...conformance('remoting', 'java-remoting')],
  'guarantee-matrix': [
    'untimed',
    7.5,
    ...packages('base', 'broker', 'protocol', 'rpc'),
    'test/integration/guarantees',
  ],
  upgrade: [
    'untimed',
    3.5,
    'proto',
    ...broker('state/commands'),
    'packages/broker-store',
    'test/baseline.ts',
  ],
  chaos: ['untimed', 12, 'packages/raft', ...store('commitlog', 'install'), 'chaos'],
  'chaos-pair': [
    'untimed',
    4,
    ...cluster('replicas/pair-changes.ts', 'replicas/pair-supervisor.ts'),
  ],
  'chaos-witness': ['untimed', 4, ...broker('witness')],
  'chaos-archive': [
    'untimed',
    3.5,
    ...store('archive', 's3'),
    ...broker('archive', 'maintenance/damage'),
  ],
  mutations: ['untimed', 7.5, 'packages/simulator'],
  seeds: [
    'untimed',
    11,
    'packages/raft/src/core',
    ...broker('state/deliveries', 'state/recovery.ts', 'state/checkpoints.ts'),
    ...cluster('replicas/group-recovery.ts', 'replicas/member-reports.ts'),
    'packages/protocol/src/model/failure-risks.ts',
    'packages/protocol/src/model/recovery-plan.ts',
  ],
  'migration-seeds': ['untimed', 5, ...cli('migrate', 'commands/migrate.ts'), 'test/sim/migration'],

  'soak-client-events-killed-leader': [
    'timed',
    1.5,
    'packages/raft',
    ...leader('receive'),
    ...api('grpc'),
  ],
  'soak-client-events-lost-host': [
    'timed',
    1.5,
    ...cluster('floating-address'),
    'packages/cli/templates',
  ],
  'soak-client-events-frozen-leader': ['timed', 1.5, ...cluster('forwarding')],
  'soak-client-events-cut-from-peers': ['timed', 1.5, ...cluster('peers', 'floating-address')],
  'soak-client-events-cut-link': [
    'timed',
    1.5,
    ...cluster('floating-address'),
    'packages/cli/templates',
  ],
  'soak-client-events-cut-from-clients': ['timed', 1.5, ...cluster('clients')],
  'soak-client-events-broker-group-down': [
    'timed',
    4,
    ...cluster('nameservers/group-liveness.ts', 'nameservers/group-directory.ts'),
  ],
  'soak-client-events-nameserver-down': ['timed', 2, 'packages/namesrv', ...cluster('nameservers')],
  'soak-client-events-rolling-restart': ['timed', 5.5, ...broker('maintenance/stopping')],
  'soak-client-events-drain': ['timed', 3, ...leader('placement')],
  'soak-client-events-saturating-producer': ['timed', 1.5, ...base('shares'), ...leader('send')],
  'soak-client-events-more-queues': [
    'timed',
    2.5,
    ...api('remoting/added-queues.ts'),
    ...leader('receive/older-queues.ts'),
  ],
  'soak-client-events-join': ['timed', 3, ...cluster('metadata')],
  'soak-client-events-decommission': ['timed', 2.5, ...leader('reassignment')],
  'soak-client-events-lane-release': ['timed', 1.5, ...leader('lanes')],
  install: ['timed', 11.5, ...cli('init'), 'packages/cli/templates', 'deploy/systemd'],
  testcontainers: ['timed', 0.5, ...IMAGE, 'examples/testcontainers'],
  'soak-compose': ['timed', 1, ...IMAGE, 'deploy/compose.yaml'],
  'soak-full-disk': ['timed', 0.5, ...leader('retention'), ...base('disk')],
  'soak-small-memory': ['timed', 5.5, ...broker('config/memory-budget.ts'), ...store('kv')],
  'soak-kubernetes': [
    'timed',
    17.5,
    'deploy/helm',
    'deploy/kubernetes',
    ...cli('kubernetes'),
    'test/jobs/kubernetes',
  ],

  // Its Apache RocketMQ cluster and its clients need both cores.
  'live-migration': [
    'exclusive',
    22,
    ...cli('migrate/live/old-brokers.ts', 'migrate/live/nameserver.ts'),
    ...cluster('nameservers/rocketmq-link.ts'),
    ...conformance('live-migration'),
  ],
  'soak-hostile-tenant': ['exclusive', 2.5, ...base('net'), ...api('quota')],
  'soak-overload-java-remoting': ['exclusive', 5.5, ...rpc('remoting'), ...base('shares')],
  'soak-overload-follower': ['exclusive', 5.5, ...rpc('http2'), ...base('shares')],
  'bench-regression': [
    'exclusive',
    8.5,
    ...leader('send'),
    ...store('commitlog/log-writer.ts', 'consumequeue'),
  ],
};

/** The minutes of most of these are estimates. */
export const WEEKLY: Readonly<Record<string, Row>> = {
  'ali-ons': ['timed', 2, ...conformance('ali-ons')],
  'archive-seeds': ['untimed', 4, ...store('archive')],
  'archive-sync': ['untimed', 2, ...broker('archive')],
  'backup-archive-bucket': ['untimed', 1, ...store('backup')],
  'backup-s3': ['untimed', 2, ...store('backup', 's3'), ...cli('restore')],
  'bench-command': ['untimed', 1, ...cli('bench')],
  'chaos-variants': ['untimed', 22],
  'client-events-pause': ['timed', 6],
  'console-accessibility': ['untimed', 5, 'packages/console/web'],
  examples: [
    'untimed',
    6,
    ...below('examples')('go', 'java-remoting', 'java-v5', 'python', 'spring-boot'),
  ],
  'group-operations': ['timed', 6, ...leader('remedies', 'lanes')],
  'large-messages': ['timed', 2],
  'live-migration-variants': ['exclusive', 40],
  macos: ['timed', 10, 'test/macos'],
  'master-slave': ['untimed', 2, ...cluster('replicas')],
  'message-properties': ['untimed', 4, 'packages/protocol/src/stored'],
  migration: ['untimed', 4, ...cli('copy')],
  regression: ['exclusive', 3],
  'request-variants': ['untimed', 5, ...conformance('request-variants')],
  'rocketmq-benchmarks': ['timed', 4],
  'rocketmq-examples': ['timed', 8, ...conformance('java-examples')],
  'rocketmq-metrics': ['untimed', 3, ...base('observability')],
  'rust-remoting': ['timed', 15, ...conformance('rust-remoting')],
  'rust-sdk': ['timed', 15, ...conformance('rust-sdk')],
  'start-scripts': ['untimed', 5, 'packages/start-scripts'],

  'soak-churn': ['timed', 30],
  'soak-client-events-password-change': ['timed', 2],
  'soak-compose-witness': ['timed', 2, 'deploy/compose.witness.yaml'],
  'soak-compose-dashboard': ['timed', 3, 'deploy/dashboard'],
  'soak-fifo-order': ['timed', 5],
  'soak-kubernetes-all': ['timed', 50],
  'soak-large-backup': ['untimed', 4, ...store('backup')],
  'soak-many-clients': ['exclusive', 1, ...rpc('server', 'tls')],
  'soak-many-clients-busy': ['exclusive', 1, ...base('shares')],
  'soak-many-clients-remoting': ['exclusive', 1, ...rpc('remoting', 'tls')],
  'soak-many-clients-5000': ['exclusive', 1],
  'soak-mutated-frames': ['timed', 5, ...rpc('remoting')],
  'soak-operators': ['timed', 5, 'packages/client/src/admin'],
  'soak-overload': ['exclusive', 5.5],
  'soak-overload-java-grpc': ['exclusive', 5.5],
  'soak-published-ports': ['timed', 3, 'deploy/compose.yaml'],
  'soak-replicas': ['timed', 4, ...cluster('replicas')],
  'soak-silent-clients': ['timed', 5],
  'soak-witness-load': ['exclusive', 10.5, 'packages/raft/src/core/in-sync.ts'],

  'bench-access-control': ['exclusive', 5, 'packages/auth'],
  'bench-console': ['exclusive', 8],
  'bench-console-memory': ['timed', 12],
  'bench-crowd': ['exclusive', 4],
  'bench-lite-topics': ['exclusive', 4, ...leader('lite')],
  'bench-log-repair': ['untimed', 2, ...broker('maintenance/damage')],
  'bench-migration-status': ['timed', 5],
  'bench-noisy-tenant': ['exclusive', 3],
  'bench-stalls': ['exclusive', 10],
  'bench-peers': ['exclusive', 35],
  'bench-scrub': ['exclusive', 3],
  'bench-witness': ['exclusive', 6],
  'bench-timers': ['exclusive', 5, ...leader('timers')],

  'fresh-seeds': ['untimed', 6],
  'fresh-archive-seeds': ['untimed', 4],
  'fresh-chaos': ['untimed', 11],
  'fresh-chaos-pair': ['untimed', 3.5],
  'fresh-chaos-witness': ['untimed', 3.5],
  'fresh-chaos-archive': ['untimed', 6],
  'fresh-round-trip': ['untimed', 3],
  coverage: ['exclusive', 40],
};
