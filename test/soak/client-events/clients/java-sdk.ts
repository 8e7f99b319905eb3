import { classPath } from '../../../conformance/harness/java.js';
import { GRPC, javaProgram, type Client } from '../client.js';

export const javaGrpc: Client = {
  name: 'java-sdk',
  title: 'Java SDK',
  release: '`rocketmq-client-java` 5.2.2',
  ...GRPC,
  ...javaProgram(classPath),
};
