import { setTimeout as pause } from 'node:timers/promises';
import { QUEUES } from '../application.js';
import { KINDS } from '../client.js';
import { type ClusterEvent, NEW_QUEUES_MS } from '../event.js';

export const moreQueues: ClusterEvent = {
  name: 'more-queues',
  title: 'More queues',
  description: 'Every topic grows from one queue to two on each broker group.',
  kind: 'operation',
  changesQueues: true,
  async run({ site, applications }) {
    for (const [name, kind] of applications.flatMap(({ topics }) => [...topics])) {
      const topic = { name, type: KINDS[kind].topicType, queues: QUEUES + 1, permission: 6 };
      await site.admin.topics.createOrUpdate(topic);
    }
    await pause(NEW_QUEUES_MS);
  },
};
