import { formatDuration, MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange, UsageError } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { type Admission, ADMISSIONS } from '../init/layout.js';
import { deployScript, DIRECTORY_OPTIONS, directoryOf } from './init.js';

const WHAT: Readonly<Record<Admission, string>> = { plaintext: 'TLS', anonymous: 'access control' };

/** `raftmq init secure`. */
export const initSecureCommand: Command = {
  positionals: [],
  options: {
    keep: {
      value: 'CLIENTS',
      doc: 'go on admitting these: plaintext, for a client that has no TLS, or anonymous',
      choices: ADMISSIONS,
    },
    'quiet-period': {
      value: 'DURATION',
      doc: 'for how long no request must have lacked credentials or a permission',
      default: '10m',
    },
    force: { doc: 'do not check which clients would be refused' },
    dir: DIRECTORY_OPTIONS['dir']!,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'Undoes "raftmq init --migration" in the files of all hosts. It first asks the running cluster which clients would be refused, and changes nothing while there is one. It cannot see a client that is not running.',
  ],
  run: async (context) => {
    const { options } = context;
    const directory = directoryOf(options.with({ days: '1' }));
    const before = directory.readLayout();
    const kept = options.has('keep') ? options.choice('keep', ADMISSIONS) : null;
    const ended = (before.admits ?? []).filter((one) => one !== kept);
    if (ended.length === 0)
      throw new UsageError(
        `the hosts in ${directory.path} admit ${kept === null ? 'no clients' : 'no other clients'} for a migration; if you have not deployed that yet, run ${deployScript(directory)}`,
      );
    const quietMs = options.durationMs('quiet-period', 1_000, 7 * 86_400_000);
    const obstacles = options.flag('force')
      ? []
      : await withAdmin(options, (admin) => obstaclesOf(admin, ended, quietMs));
    if (obstacles.length > 0)
      throw new MqError(
        'PRECONDITION_FAILED',
        ['nothing was changed, because clients could be refused:', ...obstacles].join('\n  - '),
      );
    const admits = before.admits!.filter((one) => one === kept);
    directory.updateAdmissions({ ...before, admits });
    const commands = [deployScript(directory)];
    const lines = [
      `The files in ${directory.path} now enforce ${ended.map((one) => WHAT[one]).join(' and ')}.`,
      '',
      'Next, run:',
      `  ${commands[0]}`,
      'It restarts one broker at a time. Copy the new namesrv.yaml also to the hosts where you have replaced a NameServer.',
      ...(ended.includes('anonymous')
        ? [
            'Until now, any client could change the users: review "raftmq user list" and "raftmq acl list".',
          ]
        : []),
    ];
    printChange(context, lines.join('\n'), { directory: directory.path, admits, commands });
    return 0;
  },
};

async function obstaclesOf(
  admin: AdminClient,
  ended: readonly Admission[],
  quietMs: number,
): Promise<string[]> {
  const found = new Set<string>();
  for (const { brokerGroup, nodeId, facts } of (await admin.cluster.diagnose()).nodes) {
    if (facts === null)
      found.add(`replica ${nodeId} of ${brokerGroup} does not respond, so its clients are unknown`);
    for (const host of ended.includes('plaintext') ? (facts?.plaintextHosts ?? []) : [])
      found.add(
        `a client at ${host} is connected without TLS: turn its TLS on, or add --keep plaintext`,
      );
  }
  if (!ended.includes('anonymous')) return [...found];
  const { refusals, warnings, modes } = await admin.audit.refusals({
    sinceMs: Date.now() - quietMs,
  });
  for (const { user, host, reason, remedy, enforced } of refusals)
    if (!enforced)
      found.add(
        `${user === '' ? 'an anonymous client' : `user ${user}`} at ${host} would be refused (${reason}): ${remedy}`,
      );
  if (modes.includes('off'))
    found.add('a broker has accessControl=off, so its clients are unknown');
  for (const warning of warnings)
    found.add(`the last ${formatDuration(quietMs)} are not known completely: ${warning}`);
  return [...found];
}
