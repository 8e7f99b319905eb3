import { type UpgradeStatus } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange, printJson, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { table } from '../output.js';

const ACTIONS = ['status', 'finalize'];

/** `raftmq cluster upgrade`. */
export const clusterUpgradeCommand: Command = {
  positionals: ['[ACTION]'],
  choices: ACTIONS,
  options: {
    'dry-run': { doc: 'with finalize: only check that the upgrade can be finalized' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'ACTION is "status" (the default) or "finalize".',
    'Until you finalize, upgraded brokers write only what the previous version reads, and any of them can go back. ' +
      '"finalize" raises the format version of the cluster, which enables the features that need it. This cannot be undone.',
  ],
  run: async ({ positionals: [action = 'status'], options, output }) => {
    if (!ACTIONS.includes(action))
      throw new UsageError(`the action is "${action}"; it must be ${ACTIONS.join(' or ')}`);
    const dryRun = options.flag('dry-run');
    if (action === 'finalize') {
      const { from, to } = await withAdmin(options, ({ cluster }) =>
        cluster.finalizeUpgrade({ dryRun }),
      );
      const sentence =
        from === to
          ? `nothing to finalize: the cluster has format version ${to}`
          : dryRun
            ? `the upgrade can be finalized: format version ${from} to ${to}`
            : `the upgrade is finalized: the cluster has format version ${to}`;
      printChange({ options, output }, sentence, { from, to, finalized: from < to && !dryRun });
      return 0;
    }
    const status = await withAdmin(options, ({ cluster }) => cluster.upgradeStatus());
    output.isIncomplete = status.state === 'unknown';
    if (options.flag('json')) return printJson(output, status);
    const rows = status.replicas.map((one) => [
      one.brokerGroup,
      one.nodeId,
      one.version ?? 'down',
      one.formatVersion ?? '-',
      one.formatVersionMax ?? '-',
    ]);
    for (const one of status.witnesses)
      rows.push([one.brokerGroup, one.nodeId, 'witness', '-', one.formatVersionMax ?? '-']);
    for (const line of table(['BROKER GROUP', 'ID', 'VERSION', 'FORMAT', 'READS UP TO'], rows))
      output.data(line);
    output.data(upgradeText(status));
    for (const obstacle of status.obstacles) output.data(`  ${obstacle}`);
    return 0;
  },
};

/** One sentence on the format version of the cluster, with the next step. */
export function upgradeText(status: UpgradeStatus): string {
  const { state, formatVersion, targetFormatVersion, finalizedGroups } = status;
  const head = `format version ${formatVersion}`;
  if (formatVersion < targetFormatVersion && finalizedGroups.length > 0)
    return `${head}, but ${finalizedGroups.join(', ')} cannot go back from ${targetFormatVersion}: run "raftmq cluster upgrade finalize" for the other broker groups`;
  return {
    finalized: `${head}; nothing to finalize`,
    unknown: `${head}, except for broker groups that are down`,
    pending: `${head}; all brokers support ${targetFormatVersion}: run "raftmq cluster upgrade finalize" once you no longer need to go back`,
    incomplete: `${head}; the upgrade to ${targetFormatVersion} can be finalized once all brokers and witnesses are upgraded and running`,
  }[state];
}
