/* One release of the chart in its own namespace, with its client pods. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { TestCa } from '@raftmq/base/testing';
import { type RaftGroupStatus } from '@raftmq/client';
import { CHECKOUT } from '../../checkout.js';
import { QUICK_JVM } from '../../conformance/harness/maven.js';
import { toolEnv } from '../../tools.js';

const CHART = join(CHECKOUT, 'deploy', 'helm', 'raftmq');
const WAIT_MS = 600_000;
const JAVA = ['java', '-Xmx128m', ...QUICK_JVM, '-cp', '/opt/classes:/opt/jars/*'];
/** Dummy credentials. A restored cluster needs the same cluster secret as its backup. */
const SECRETS = {
  auth: {
    'cluster-secret': 'dummy-cluster-secret-for-the-kubernetes-test',
    'admin-password': 'dummy-admin',
  },
  passwords: { shop: 'dummy-shop-password' },
  s3: { AWS_ACCESS_KEY_ID: 'dummy-key', AWS_SECRET_ACCESS_KEY: 'dummy-secret' },
  remote: { password: 'dummy-admin' },
};

/** What every installation of a run shares. */
export interface Site {
  readonly productImage: string;
  readonly clientsImage: string;
  /** For temporary files. */
  readonly directory: string;
  /** Connects a node to the network, or disconnects it. Only the cluster of `cluster.sh` can. */
  readonly setLink: (node: string, state: 'up' | 'down') => Promise<unknown>;
}

/** A StatefulSet or a pod. */
interface Workload {
  readonly kind: string;
  readonly metadata: { readonly generation?: number; readonly deletionTimestamp?: string };
  readonly spec: { readonly replicas?: number };
  readonly status: Partial<
    Record<'observedGeneration' | 'replicas' | 'readyReplicas' | 'updatedReplicas', number>
  >;
}

/** A line of a client's output. */
export interface ClientEvent {
  readonly atMs: number;
  readonly event: string;
  readonly subject: string;
  /** For a send of the Java client: the broker group. */
  readonly detail: string;
}

/** @throws an error with the program's output, if it fails */
export async function run(command: string, args: readonly string[], input = ''): Promise<string> {
  // The cluster's own kubectl and helm come first.
  const env = toolEnv({ PATH: [process.env['PATH'], toolEnv()['PATH']].join(delimiter) });
  const child = spawn(command, args, { env });
  child.stdin.on('error', () => undefined).end(input);
  const [code, stdout, stderr] = await Promise.all([
    new Promise((resolve, reject) => child.on('close', resolve).on('error', reject)),
    text(child.stdout),
    text(child.stderr),
  ]);
  if (code === 0) return stdout.trim();
  throw new Error(`${command} ${args.join(' ')} failed:\n${(stdout + stderr).slice(-3_000)}`);
}

/** Polls once per second, because each check starts a program. An error counts as "not yet". */
export async function until<T>(what: string, check: () => Promise<T>): Promise<NonNullable<T>> {
  let cause: unknown;
  for (const endMs = performance.now() + WAIT_MS; performance.now() < endMs; await pause(1_000)) {
    const result = await check().catch((error: unknown) => void (cause = error));
    if (result) return result;
  }
  throw new Error(`timed out waiting until ${what}`, { cause });
}

export class Installation {
  readonly namespace: string;
  readonly domain: string;
  readonly #site: Site;

  constructor(site: Site, namespace: string) {
    this.#site = site;
    this.namespace = namespace;
    this.domain = `${namespace}.svc.cluster.local`;
  }

  kubectl(...args: string[]): Promise<string> {
    return run('kubectl', ['-n', this.namespace, ...args]);
  }

  /** Reads a field of an object, given as a JSONPath without braces. */
  field(object: string, path: string): Promise<string> {
    return this.kubectl('get', object, '-o', `jsonpath={${path}}`);
  }

  helm(...args: string[]): Promise<string> {
    return run('helm', ['-n', this.namespace, ...args, '--timeout=10m']);
  }

  upgrade(...flags: string[]): Promise<string> {
    return this.helm('upgrade', 'raftmq', CHART, '--reset-then-reuse-values', ...flags);
  }

  /** Runs `raftmq` in a broker's pod, such as `broker-a-0`. */
  raftmq(pod: string, ...args: string[]): Promise<string> {
    return this.kubectl('exec', `raftmq-${pod}`, '-c', 'broker', '--', 'raftmq', ...args);
  }

  async exists(): Promise<boolean> {
    return (await this.kubectl('get', 'namespace', this.namespace, '--ignore-not-found')) !== '';
  }

  /** Installs with enforced ACLs, mutual TLS between the nodes, and Pod Security `restricted`. */
  async install(...flags: string[]): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted', 'raftmq-client': 'true' };
    await this.#apply('Namespace', this.namespace, {}, labels);
    const ca = new TestCa(join(this.#site.directory, this.namespace));
    const names = ['raftmq', 'raftmq-broker-a', 'raftmq-broker-b', 'raftmq-broker-c'];
    const tlsSecret = (subject: string, ...hostNames: string[]): Record<string, string> => {
      const issued = ca.issue(subject, { names: hostNames });
      return {
        'ca.crt': readFileSync(ca.file, 'utf8'),
        'tls.crt': readFileSync(issued.certificateFile, 'utf8'),
        'tls.key': readFileSync(issued.keyFile, 'utf8'),
      };
    };
    const secrets = {
      ...SECRETS,
      tls: tlsSecret('node', ...names.map((name) => `${name}.${this.domain}`)),
      'witness-tls': tlsSecret('witness', 'broker-a.witness.raftmq.internal'),
    };
    for (const [name, stringData] of Object.entries(secrets))
      await this.#apply('Secret', name, { stringData });
    const [repository, tag] = this.#site.productImage.split(':');
    const values = join(CHECKOUT, 'test', 'jobs', 'kubernetes', 'values.yaml');
    const image = `--set-string=image.repository=${repository!},image.tag=${tag!}`;
    await this.helm('install', 'raftmq', CHART, '-f', values, image, ...flags);
  }

  /** Deletes the namespace, and waits until no pod is left. */
  async remove(): Promise<void> {
    await this.kubectl('delete', 'namespace', this.namespace, '--ignore-not-found', '--wait=false');
    await until(`${this.namespace} is deleted`, async () => {
      if (!(await this.exists())) return true;
      // Kubernetes expects the pods to use their grace period. A change makes it check again.
      await this.kubectl(
        'annotate',
        '--overwrite',
        'namespace',
        this.namespace,
        `at=${Date.now()}`,
      );
      return false;
    });
  }

  /** Waits until every StatefulSet has only ready, current pods. */
  async settle(): Promise<void> {
    await until(`the pods of ${this.namespace} are ready`, async () => {
      const { items } = JSON.parse(await this.kubectl('get', 'statefulsets,pods', '-o=json'));
      return (items as Workload[]).every(({ kind, metadata, spec, status }) =>
        kind === 'Pod'
          ? metadata.deletionTimestamp === undefined
          : status.observedGeneration === metadata.generation &&
            [status.replicas, status.readyReplicas, status.updatedReplicas].every(
              (count) => count === spec.replicas,
            ),
      );
    });
  }

  /** The state of a broker group, from `raftmq raft status` in a pod. */
  async raft(group: string, pod = 0): Promise<{ term: number; leader: number; ids: string }> {
    const { groups } = JSON.parse(await this.raftmq(`${group}-${pod}`, 'raft', 'status', '--json'));
    const { term, leader, replicas } = (groups as RaftGroupStatus[]).find(
      (one) => one.group === group,
    )!;
    const voters = replicas.filter((one) => one.up && !one.learner);
    return { term, leader, ids: voters.map((one) => one.id).join() };
  }

  /** Starts a pod with the image of the clients, and replaces an earlier one of that name. */
  async startPod(name: string, command: readonly string[]): Promise<void> {
    await this.kubectl('delete', 'pod', name, '--ignore-not-found');
    const variables = {
      ACCESS_KEY: 'shop',
      SECRET_KEY: SECRETS.passwords.shop,
      NAMESRV_ADDR: `raftmq-namesrv.${this.domain}:9876`,
      ...SECRETS.s3,
    };
    const container = {
      name,
      command,
      image: this.#site.clientsImage,
      env: Object.entries(variables).map(([key, value]) => ({ name: key, value })),
      // Without a request, the pod gets almost no CPU while others start, and its probes time out.
      resources: { requests: { cpu: '100m' } },
      volumeMounts: [{ name: 'tmp', mountPath: '/tmp' }],
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    };
    const spec = {
      restartPolicy: 'Never',
      terminationGracePeriodSeconds: 1,
      securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
      containers: [container],
      volumes: [{ name: 'tmp', emptyDir: {} }],
    };
    await this.#apply('Pod', name, { spec });
    await this.kubectl('wait', '--for=condition=Ready', `pod/${name}`, '--timeout=5m');
  }

  /** Starts the Node.js SDK, which consumes as `group`. */
  startNode(group: string, ...flags: string[]): Promise<void> {
    return this.startPod('node', [
      ...['node', '/opt/node/kubernetes.cjs', '--topic', 'orders', '--group', group],
      ...['--endpoints', `raftmq.${this.domain}:8081`, '--timeout', String(WAIT_MS)],
      ...['--brokers', `raftmq-brokers.${this.domain}.`, ...flags],
    ]);
  }

  startJava(intervalMs: number): Promise<void> {
    return this.startPod('java', [...JAVA, 'Steady', 'orders', String(intervalMs)]);
  }

  /** Starts `Flow.java` as the administrator, in the pod `flow`. */
  startFlow(...args: string[]): Promise<void> {
    const user = ['ACCESS_KEY=admin', `SECRET_KEY=${SECRETS.auth['admin-password']}`];
    return this.startPod('flow', ['env', ...user, ...JAVA, 'Flow', ...args]);
  }

  /** The events of a client pod, optionally only those of one kind. */
  async events(pod: 'node' | 'java', kind?: string): Promise<readonly ClientEvent[]> {
    const lines = (await this.kubectl('logs', pod)).matchAll(/^(\d{13}) (\w+) (\S+) ?(.*)$/gm);
    return Array.from(lines, ([, time, event = '', subject = '', detail = '']) => ({
      atMs: Number(time),
      event,
      subject,
      detail,
    })).filter(({ event }) => kind === undefined || event === kind);
  }

  async #apply(kind: string, name: string, rest: object, labels = {}): Promise<void> {
    const object = { apiVersion: 'v1', kind, metadata: { name, labels }, ...rest };
    await run('kubectl', ['-n', this.namespace, 'apply', '-f', '-'], JSON.stringify(object));
  }
}
