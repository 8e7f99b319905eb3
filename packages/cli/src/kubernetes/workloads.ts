import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import { MqError } from '@raftmq/base';
import { type Release } from './release.js';

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount';
const TIMEOUT_MS = 5_000;
const PREFIXES = 'KMGTPE';

/** Calls the Kubernetes API in the release's namespace. Resolves with null for "not found". */
export type KubernetesApi = <T>(method: string, path: string, body?: object) => Promise<T | null>;

interface StatefulSet {
  readonly metadata: { readonly generation: number };
  readonly status: { readonly observedGeneration?: number; readonly updateRevision?: string };
}

interface Pod {
  readonly metadata: {
    readonly uid: string;
    readonly labels: Readonly<Record<string, string>>;
    readonly deletionTimestamp?: string;
  };
  readonly status: {
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
  };
}

interface Claim {
  readonly spec: { readonly resources: { readonly requests: { readonly storage: string } } };
  readonly status: { readonly capacity?: { readonly storage: string } };
}

/** Connects with the pod's service account. A path starts with the resource, such as `pods/a`. */
export function inClusterApi({ domain }: Release, host: string, port: string): KubernetesApi {
  return async <T>(method: string, path: string, body?: object): Promise<T | null> => {
    const api = path.startsWith('statefulsets/') ? 'apis/apps/v1' : 'api/v1';
    const options = {
      method,
      host,
      port,
      path: `/${api}/namespaces/${domain.split('.')[0]!}/${path}`,
      ca: readFileSync(`${ACCOUNT}/ca.crt`),
      signal: AbortSignal.timeout(TIMEOUT_MS),
      headers: {
        authorization: `Bearer ${readFileSync(`${ACCOUNT}/token`, 'utf8')}`,
        'content-type': `application/${method === 'PATCH' ? 'merge-patch+json' : 'json'}`,
        'content-length': Buffer.byteLength(JSON.stringify(body) ?? ''),
      },
    };
    const [status, response] = await new Promise<[number, string]>((resolve, reject) => {
      request(options, (incoming) => {
        text(incoming).then((all) => resolve([incoming.statusCode!, all]), reject);
      })
        .on('error', reject)
        .end(JSON.stringify(body));
    });
    if (status === 404) return null;
    if (status < 300) return JSON.parse(response) as T;
    const { message } = JSON.parse(response) as { readonly message: string };
    throw new MqError('PRECONDITION_FAILED', `Kubernetes refused ${method} ${path}: ${message}`);
  };
}

function podsOf({ name, replicas }: Release, group: string): readonly string[] {
  return Array.from({ length: replicas }, (_, position) => `${name}-${group}-${position}`);
}

/**
 * Deletes the pods that are outdated and not ready. Kubernetes replaces pods strictly from the
 * highest number down, so such a pod would otherwise wait for a pod that cannot stop without it.
 * @returns whether all pods are up to date
 */
export async function replaceStuckPods(
  api: KubernetesApi,
  release: Release,
  note: (text: string) => void,
): Promise<boolean> {
  let isUpdated = true;
  for (const group of release.brokerGroups) {
    const set = await api<StatefulSet>('GET', `statefulsets/${release.name}-${group}`);
    if (set === null || set.status.observedGeneration !== set.metadata.generation) return false;
    for (const name of podsOf(release, group)) {
      const pod = await api<Pod>('GET', `pods/${name}`);
      if (pod?.metadata.labels['controller-revision-hash'] === set.status.updateRevision) continue;
      isUpdated = false;
      if (pod === null || pod.metadata.deletionTimestamp !== undefined) continue;
      if (pod.status.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True'))
        continue;
      await api('DELETE', `pods/${name}`, { preconditions: { uid: pod.metadata.uid } });
      note(`replacing the pod ${name}, which is outdated and not ready`);
    }
  }
  return isUpdated;
}

/** Requests `size`, a Kubernetes quantity, for every volume that is smaller. */
export async function growVolumes(
  api: KubernetesApi,
  release: Release,
  size: string,
  note: (text: string) => void,
): Promise<void> {
  for (const pod of release.brokerGroups.flatMap((group) => podsOf(release, group))) {
    const path = `persistentvolumeclaims/data-${pod}`;
    const claim = await api<Claim>('GET', path);
    if (claim === null) throw new MqError('PRECONDITION_FAILED', `${pod} has no volume claim yet`);
    const sizes = [claim.spec.resources.requests.storage, claim.status.capacity?.storage ?? '0'];
    if (sizes.some((one) => bytesOf(one) >= bytesOf(size))) continue;
    await api('PATCH', path, { spec: { resources: { requests: { storage: size } } } });
    note(`requested ${size} for the volume of ${pod}`);
  }
}

function bytesOf(quantity: string): number {
  const [, number, prefix, binary] = /^([\d.]+)([kKMGTPE]?)(i?)$/.exec(quantity) ?? [];
  if (number === undefined) return Number(quantity);
  const power = prefix === '' ? 0 : PREFIXES.indexOf(prefix!.toUpperCase()) + 1;
  return Number(number) * (binary === '' ? 1_000 : 1_024) ** power;
}
