import { expect, test } from '@jest/globals';
import { growVolumes, replaceStuckPods, type KubernetesApi } from './workloads.js';

const RELEASE = { name: 'mq', domain: 'ns.svc', replicas: 3, brokerGroups: ['a'] };

/** An API with these objects, which records every change. */
function apiWith(objects: Readonly<Record<string, object>>): [KubernetesApi, unknown[]] {
  const changes: unknown[] = [];
  const api = (method: string, path: string, body?: object): Promise<unknown> => {
    if (method !== 'GET') changes.push([method, path, body]);
    return Promise.resolve(objects[path] ?? null);
  };
  return [api as KubernetesApi, changes];
}

const pod = (revision: string, status: string): object => ({
  metadata: { uid: 'u', labels: { 'controller-revision-hash': revision } },
  status: { conditions: [{ type: 'Ready', status }] },
});

test.each([
  [2, [['DELETE', 'pods/mq-a-0', { preconditions: { uid: 'u' } }]]],
  [1, []],
])('only outdated, unready pods are deleted (generation %d of 2)', async (seen, expected) => {
  const status = { observedGeneration: seen, updateRevision: 'new' };
  const [api, changes] = apiWith({
    'statefulsets/mq-a': { metadata: { generation: 2 }, status },
    'pods/mq-a-0': pod('old', 'False'),
    'pods/mq-a-1': pod('old', 'True'),
    'pods/mq-a-2': pod('new', 'False'),
  });
  expect(await replaceStuckPods(api, RELEASE, () => undefined)).toBe(false);
  expect(changes).toEqual(expected);
});

test('only volumes that are too small are grown', async () => {
  const claim = (request: string, capacity: string): object => ({
    spec: { resources: { requests: { storage: request } } },
    status: { capacity: { storage: capacity } },
  });
  const [api, changes] = apiWith({
    'persistentvolumeclaims/data-mq-a-0': claim('1T', '1T'),
    'persistentvolumeclaims/data-mq-a-1': claim('50Gi', '1024Gi'),
    'persistentvolumeclaims/data-mq-a-2': claim('1.5Ti', '50Gi'),
  });
  await growVolumes(api, RELEASE, '1Ti', () => undefined);
  const patch = { spec: { resources: { requests: { storage: '1Ti' } } } };
  expect(changes).toEqual([['PATCH', 'persistentvolumeclaims/data-mq-a-0', patch]]);
});
