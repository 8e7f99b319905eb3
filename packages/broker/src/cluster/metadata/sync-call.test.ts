import { expect, test } from '@jest/globals';
import { statusCode } from '@raftmq/protocol';
import { loadService, type RpcChannel, RpcError } from '@raftmq/rpc';
import { type SyncMetadataRequest } from './metadata-exchange.js';
import { callSyncMetadata, CLUSTER_SERVICE } from './sync-call.js';

const method = loadService(CLUSTER_SERVICE).get('SyncMetadata')!;
const request = { cluster: 'c', brokerGroup: 'b' } as SyncMetadataRequest;

/** A broker that fails the new path with `status`, and serves the old one. */
function channelOf(status: RpcError['status'], calls: unknown[]): RpcChannel {
  return {
    service: () => ({ unary: () => Promise.reject(new RpcError(status, 'no')) }),
    unary: (path: string, bytes: Buffer) => {
      calls.push([path, method.request.decode(bytes)]);
      const response = { result: { code: statusCode.OK }, joined: true };
      return Promise.resolve(method.response.encode(response));
    },
  } as unknown as RpcChannel;
}

test('an older broker is called at its admin service', async () => {
  const calls: unknown[] = [];
  const response = await callSyncMetadata(channelOf('UNIMPLEMENTED', calls), request, 1_000);
  expect(response.joined).toBe(true);
  expect(calls).toMatchObject([['/raftmq.admin.v1.Admin/SyncMetadata', request]]);
});

test('other failures are not retried there', async () => {
  const calls: unknown[] = [];
  await expect(callSyncMetadata(channelOf('UNAVAILABLE', calls), request, 1)).rejects.toThrow('no');
  expect(calls).toEqual([]);
});
