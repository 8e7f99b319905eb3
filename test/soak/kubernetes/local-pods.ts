import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { waitFor } from '@raftmq/base/testing';
import { output, RAFTMQ, secondsSince, verdict } from '../programs.js';
import { environmentOf, podOf, type Manifests, type Pod, type Probe } from './manifests.js';
import { PodNetwork } from './pod-network.js';
import { say } from '../../say.js';

/** The delay until DNS names and Services reflect a pod change. */
const PUBLISH_DELAY_MS = 1_000;

interface Running {
  readonly pod: Pod;
  readonly address: string;
  readonly child: ChildProcess;
  ready: boolean;
  terminating: boolean;
}

/**
 * Emulates the kubelet and the StatefulSet controller, with processes instead of containers. Users
 * and resource limits are not applied.
 */
export class LocalPods {
  readonly #network: PodNetwork;
  readonly #folder: string;
  /** By StatefulSet. */
  readonly #pods: readonly (readonly Pod[])[];
  readonly #running = new Map<Pod, Running>();

  /** @param folder for volumes and logs */
  constructor({ sets, services }: Manifests, folder: string) {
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
    return output('ip', 'netns', 'exec', pod.name, ...commandIn(pod, args));
  }

  async #start(pod: Pod): Promise<Running> {
    const setUp = [`hostname ${pod.name}`, ...(await this.#mounts(pod)), 'exec "$@"'].join('\n');
    const address = this.#network.attach(pod.name);
    const log = openSync(join(this.#folder, `${pod.name}.log`), 'a');
    const inPod = ['netns', 'exec', pod.name, 'unshare', '--uts', 'sh', '-ec', setUp, 'sh'];
    const child = spawn('ip', [...inPod, ...commandIn(pod, pod.container.args)], {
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

  /**
   * Commands that mount the pod's volumes in its own namespace. A Secret gets a new certificate.
   */
  async #mounts(pod: Pod): Promise<readonly string[]> {
    const commands = ['mount -t tmpfs none /var/lib'];
    for (const { name, mountPath } of pod.container.volumeMounts ?? []) {
      const volume = join(this.#folder, `${name}-${pod.name}`);
      mkdirSync(volume, { recursive: true });
      if (
        pod.set.spec.template.spec.volumes?.find((one) => one.name === name)?.secret !== undefined
      ) {
        const files = ['-keyout', join(volume, 'tls.key'), '-out', join(volume, 'tls.crt')];
        await output('openssl', 'req', '-x509', '-nodes', '-subj', '/CN=raftmq', ...files);
      }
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
    const killing = setTimeout(() => running.child.kill('SIGKILL'), graceMs);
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
