import { expect, test } from '@jest/globals';
import { unknownVariables } from './variables.js';

test('a mistyped variable is named with the one that was probably meant', () => {
  const environment = {
    RAFTMQ_RETENTIONMS: '3',
    RAFTMQ_GRCP_PORT: '8081',
    RAFTMQ_GRPC_PORT: '8081',
    RAFTMQ_ENDPOINTS: 'h:1',
    RAFTMQ_TEST_KILLS: '1',
    HOME: '/',
  };
  expect(unknownVariables(environment)).toEqual([
    { variable: 'RAFTMQ_RETENTIONMS', nearest: 'RAFTMQ_RETENTION_MS' },
    { variable: 'RAFTMQ_GRCP_PORT', nearest: 'RAFTMQ_GRPC_PORT' },
  ]);
});

test('variables that Kubernetes sets for services named raftmq and raftmq-broker are ignored', () => {
  const environment = {
    RAFTMQ_SERVICE_HOST: '10.0.0.1',
    RAFTMQ_BROKER_SERVICE_PORT_GRPC: '8081',
    RAFTMQ_BROKER_PORT: 'tcp://10.0.0.1:8081',
    RAFTMQ_PORT_8081_TCP_ADDR: '10.0.0.1',
  };
  expect(unknownVariables(environment)).toEqual([]);
});
