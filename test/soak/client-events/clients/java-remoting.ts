import { remotingClassPath } from '../../../conformance/remoting/java.js';
import { COMMON_KINDS, javaProgram, type Client } from '../client.js';
import { LOST_POP, REASSIGNED_QUEUE, RETURNED_BROKER_GROUP } from '../exemptions.js';

export const javaRemoting4: Client = {
  name: 'java-4',
  title: 'Java remoting 4.9',
  release: '`rocketmq-client` 4.9.8',
  kinds: [...COMMON_KINDS, 'checked'],
  modes: ['push', 'orderly', 'orderly', 'lite-pull', 'broadcasting'],
  selectsQueues: true,
  exemptions: [REASSIGNED_QUEUE, RETURNED_BROKER_GROUP],
  ...javaProgram(() => remotingClassPath('4.9.8')),
};

export const javaRemoting5: Client = {
  ...javaRemoting4,
  name: 'java-5',
  title: 'Java remoting 5.5',
  release: '`rocketmq-client` 5.5.0',
  modes: [...javaRemoting4.modes, 'pop'],
  exemptions: [...javaRemoting4.exemptions!, LOST_POP],
  ...javaProgram(() => remotingClassPath('5.5.0')),
};
