import { type ClusterEvent } from '../event.js';

export const saturatingProducer: ClusterEvent = {
  name: 'saturating-producer',
  title: 'Saturating producer',
  description:
    'For 20 seconds, `raftmq bench produce` keeps 1,024 sends of 256 bytes in flight on another topic.',
  kind: 'operation',
  async run({ site }) {
    await site.run(
      'bench',
      'produce',
      '--concurrency=1024',
      '--size=256',
      '--duration=20s',
      '--watch=nothing',
    );
    await site.admin.topics.delete('bench');
  },
};
