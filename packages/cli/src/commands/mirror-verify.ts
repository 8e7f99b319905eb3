import { AdminClient } from '@raftmq/client';
import { type Command, JSON_OPTION, printJson } from '../command.js';
import { sideOf, TWO_CLUSTER_OPTIONS } from '../connection.js';
import { verifyMirror } from '../verify/verify-mirror.js';

/** `raftmq mirror verify`. */
export const mirrorVerifyCommand: Command = {
  positionals: [],
  options: {
    from: { value: 'ADDRESSES', doc: 'brokers of the active cluster, host:port;host:port' },
    to: { value: 'ADDRESSES', doc: 'brokers of the standby cluster' },
    topic: { value: 'TOPIC', doc: 'a topic to compare; by default all', multiple: true },
    name: { value: 'NAME', doc: 'the name of the mirror, if several have copied to the standby' },
    ...TWO_CLUSTER_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Reads every message from both clusters and changes nothing. Exits with code 0 only if they agree. Messages that are not copied yet count as a disagreement, so stop the producers first.',
  ],
  endsBySignal: true,
  run: async ({ options, output, signal, variables }) => {
    const from = new AdminClient(sideOf({ options, variables }, 'from', 'endpoints'));
    const to = new AdminClient(sideOf({ options, variables }, 'to', 'endpoints'));
    try {
      const report = await verifyMirror({
        from,
        to,
        signal,
        topics: options.list('topic'),
        copyName: options.has('name') ? `mirror-${options.text('name')}` : undefined,
        onProgress: (line) => output.note(line),
      });
      if (options.flag('json')) printJson(output, report);
      else for (const line of [...report.findingLines(), report.summary()]) output.data(line);
      return report.equal ? 0 : 1;
    } finally {
      from.close();
      to.close();
    }
  },
};
