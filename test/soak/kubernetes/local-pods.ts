import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { TestCa, waitFor } from '@raftmq/base/testing';
import { output, RAFTMQ, secondsSince, verdict } from '../programs.js';
import { environmentOf, podOf, type Manifests, type Pod, type Probe } from './manifests.js';
import { PodNetwork } from './pod-network.js';
import { say } from '../../say.js';

/** The delay until DNS names and Services reflect a pod change. */
const PUBLISH_DELAY_MS = 1_000;
/** The grace period of a broker is 30 days, which is more than `setTimeout` accepts. */
const STOP_MS_MAX = 300_000;

interface Running {
  readonly pod: Pod;
  readonly address: string;
  readonly child: ChildProcess;
  ready: boolean;
  terminating: boolean;
}

/**
 * Emulates the kubelet and the StatefulSet controller, with processes instead of containers. Users,
 * resource limits and NetworkPolicies are not applied.
 */
export class LocalPods {
  readonly #network: PodNetwork;
  readonly #folder: string;
  /** By StatefulSet. */
  readonly #pods: readonly (readonly Pod[])[];
  readonly #running = new Map<Pod, Running>();

  /** The keys of all Secrets. */
  readonly #secrets: Readonly<Record<string, string>>;
  readonly #brokerFlags: readonly string[];

  /**
   * @param folder for volumes and logs
   * @param brokerFlags are appended to the arguments of each broker
   */
  constructor({ sets, services }: Manifests, folder: string, brokerFlags: readonly string[] = []) {
    const ca = new TestCa(folder);
    const names = services.map(
      ({ metadata }) => `${metadata.name}.${metadata.namespace}.svc.cluster.local`,
    );
    const { certificateFile, keyFile } = ca.issue('node', { names });
    const clusterSecret = randomUUID();
    this.#secrets = {
      secret: clusterSecret,
      'cluster-secret': clusterSecret,
      'admin-password': randomUUID(),
      'ca.crt': readFileSync(ca.file, 'utf8'),
      'tls.crt': readFileSync(certificateFile, 'utf8'),
      'tls.key': readFileSync(keyFile, 'utf8'),
    };
    this.#brokerFlags = brokerFlags;
    this.#network = new PodNetwork(services, folder);
    this.#folder = folder;
    this.#pods = sets.map((set) =>
      Array.from({ length: set.spec.replicas }, (_, i) => podOf(set, i)),
    );
  }

  /** Resolves when all pods are ready, and Services lead to them. */
  async start(): Promise<void> {
    await Promise.all(this.#pods.flat().map((pod) => this.#start(pod)));
    await pause(PUBLISH_DELAY_MS);
  }

  /** Emulates `helm upgrade`: all StatefulSets at once, each replacing its pods from the last. */
  async roll(minReadySeconds: number): Promise<void> {
    const rollSet = async (pods: readonly Pod[]): Promise<void> => {
      for (const pod of [...pods].reverse()) {
        const startMs = performance.now();
        await this.#stop(pod);
        const stopped = secondsSince(startMs).toFixed(1);
        const { address } = await this.#start(pod);
        say(
          `${pod.name} ended after ${stopped} s, ready at ${address} after ${secondsSince(startMs).toFixed(1)} s`,
        );
        await pause(minReadySeconds * 1_000);
      }
    };
    await Promise.all(this.#pods.map(rollSet));
  }

  /** As `kubectl exec POD -- raftmq …` at the first pod. */
  raftmq(...args: string[]): Promise<string> {
    const pod = this.#pods[0]![0]!;
    const target = String(this.#running.get(pod)!.child.pid);
    return output('nsenter', '--target', target, '--net', '--mount', ...commandIn(pod, args));
  }

  async #start(pod: Pod): Promise<Running> {
    const setUp = [`hostname ${pod.name}`, ...this.#mounts(pod), 'exec "$@"'].join('\n');
    const address = this.#network.attach(pod.name);
    const log = openSync(join(this.#folder, `${pod.name}.log`), 'a');
    const inPod = ['netns', 'exec', pod.name, 'unshare', '--uts', 'sh', '-ec', setUp, 'sh'];
    const { args } = pod.container;
    const more = args[0] === 'broker' ? this.#brokerFlags : [];
    const child = spawn('ip', [...inPod, ...commandIn(pod, [...args, ...more])], {
      stdio: ['ignore', log, log],
    });
    closeSync(log);
    const running = { pod, address, child, ready: false, terminating: false };
    child.on('exit', (code, signal) => {
      if (!running.terminating || code !== 0)
        throw new Error(`${pod.name} ended with ${code ?? signal}`);
    });
    this.#running.set(pod, running);
    this.#changed();
    const { startupProbe, livenessProbe, readinessProbe } = pod.container;
    await waitFor(() => responses(address, startupProbe), `${pod.name} starts`);
    void watch(running, livenessProbe, (lives) => {
      if (!lives) verdict(false, `${pod.name} would be killed for its liveness probe`);
    });
    void watch(running, readinessProbe, (ready) => {
      if (ready === running.ready) return;
      running.ready = ready;
      this.#changed();
    });
    await waitFor(() => running.ready, `${pod.name} is ready`);
    return running;
  }

  /** Commands that mount the pod's volumes in its own namespace. */
  #mounts(pod: Pod): readonly string[] {
    const commands = ['mount -t tmpfs none /var/lib'];
    for (const { name, mountPath } of pod.container.volumeMounts ?? []) {
      const volume = join(this.#folder, `${name}-${pod.name}`);
      mkdirSync(volume, { recursive: true });
      const secret = pod.set.spec.template.spec.volumes?.find((one) => one.name === name)?.secret;
      const all = Object.keys(this.#secrets).map((key) => ({ key, path: key }));
      for (const { key, path } of secret === undefined ? [] : (secret.items ?? all))
        writeFileSync(join(volume, path), this.#secrets[key]!);
      commands.push(`mkdir -p ${mountPath}`, `mount --bind '${volume}' ${mountPath}`);
    }
    return commands;
  }

  async #stop(pod: Pod): Promise<void> {
    const running = this.#running.get(pod)!;
    running.terminating = true;
    running.ready = false;
    this.#changed();
    const graceMs = pod.set.spec.template.spec.terminationGracePeriodSeconds * 1_000;
    const killing = setTimeout(() => running.child.kill('SIGKILL'), Math.min(graceMs, STOP_MS_MAX));
    await pause((pod.container.lifecycle?.preStop.sleep.seconds ?? 0) * 1_000);
    running.child.kill('SIGTERM');
    await once(running.child, 'exit');
    clearTimeout(killing);
    this.#network.detach(pod.name);
  }

  #changed(): void {
    const endpoints = [...this.#running.values()].map((running) => ({ ...running }));
    setTimeout(() => this.#network.publish(endpoints), PUBLISH_DELAY_MS);
  }
}

/** The entry point of the image, with the variables of the pod and no others. */
function commandIn(pod: Pod, args: readonly string[]): readonly string[] {
  const variables = Object.entries(environmentOf(pod)).map((pair) => pair.join('='));
  return ['env', '-i', ...variables, process.execPath, RAFTMQ, ...args];
}

async function watch(
  running: Running,
  probe: Probe,
  tell: (passes: boolean) => void,
): Promise<void> {
  for (let failures = 0; ; await pause(probe.periodSeconds * 1_000)) {
    failures = (await responses(running.address, probe)) ? 0 : failures + 1;
    if (running.terminating) return;
    if (failures === 0 || failures === probe.failureThreshold) tell(failures === 0);
  }
}

function responses(address: string, { httpGet, timeoutSeconds }: Probe): Promise<boolean> {
  const options = { method: 'HEAD', signal: AbortSignal.timeout(timeoutSeconds * 1_000) };
  return fetch(`http://${address}:${httpGet.port}${httpGet.path}`, options).then(
    ({ ok }) => ok,
    () => false,
  );
}
