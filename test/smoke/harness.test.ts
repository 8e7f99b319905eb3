import { existsSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import {
  acceptsConnections,
  startCluster,
  temporaryDirectory,
  type Cluster,
} from '../harness/index.js';

let directory: string | undefined;
afterAll(() => {
  if (directory !== undefined) expect(existsSync(directory)).toBe(false);
});

describe('cleanup', () => {
  let cluster: Cluster;
  beforeAll(() => void (directory = temporaryDirectory()));

  test('a cluster ends with its test, and what beforeAll created ends with its block', async () => {
    cluster = await startCluster();
    expect(await acceptsConnections(cluster.node().grpc)).toBe(true);
  });

  afterAll(async () => {
    expect(await acceptsConnections(cluster.node().grpc)).toBe(false);
    expect([cluster.directory, directory!].map(existsSync)).toEqual([false, true]);
  });
});
