import { existsSync, rmSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { VERSION, shellWord } from '@raftmq/base';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  type ParsedOptions,
  printChange,
  UsageError,
} from '../command.js';
import { checkContextName, readContexts, writeContexts } from '../contexts.js';
import { CA_VALID_DAYS } from '../init/certificates.js';
import { CLIENTS_DIRECTORY } from '../init/client-files.js';
import { ClusterDirectory } from '../init/cluster-directory.js';
import {
  ADMISSIONS,
  canFailOver,
  checkName,
  floatingAddressOf,
  type Host,
  keepingFloatingAddresses,
  type Layout,
  type Machine,
  machinesOf,
  parseNames,
  peerOf,
  serviceAddresses,
  withFloatingAddress,
  withMembers,
  withoutFloatingAddress,
  witnessPeerOf,
} from '../init/layout.js';

const MIGRATION_CLIENTS = ['anonymous', 'authenticated'] as const;
const MEMBER_OPTIONS: OptionTable = {
  hosts: {
    value: 'HOSTS',
    doc: 'the names or IP addresses at which clients and other hosts reach the hosts, separated by commas',
    multiple: true,
  },
  witness: {
    value: 'HOST',
    doc: 'for a broker group of two replicas, the host of its witness: a small third machine, or a host of another broker group',
  },
};
const FLOATING_OPTION: OptionTable = {
  'floating-address': {
    value: 'IP/PREFIX',
    doc: "a free IPv4 address in the hosts' subnet, with which remoting clients fail over in seconds; the hosts need keepalived",
  },
};
const ALT_NAME_OPTION: OptionTable = {
  'alt-name': {
    value: 'NAME',
    doc: "a further name or IP address for all certificates, such as a load balancer's",
    multiple: true,
  },
};
/** The flags that {@link directoryOf} reads. */
export const DIRECTORY_OPTIONS: OptionTable = {
  dir: { value: 'DIR', doc: "the directory of the cluster's files", default: 'raftmq-cluster' },
  days: { value: 'N', doc: "days until the hosts' certificates expire", default: '730' },
};
const COMMON_OPTIONS: OptionTable = { ...DIRECTORY_OPTIONS, ...JSON_OPTION };

/** `raftmq init`. */
export const initCommand: Command = {
  positionals: [],
  options: {
    ...MEMBER_OPTIONS,
    ...FLOATING_OPTION,
    'broker-group': { value: 'NAME', doc: 'the name of the broker group', default: 'broker-a' },
    cluster: {
      value: 'NAME',
      doc: 'the name of the cluster; for a migration, that of the old cluster',
      default: 'DefaultCluster',
    },
    migration: {
      value: 'CLIENTS',
      doc: 'admit the clients of a RocketMQ cluster without TLS, until "raftmq init secure": anonymous also without credentials, authenticated only with them',
      choices: MIGRATION_CLIENTS,
    },
    compose: { doc: 'write a Compose file for each host instead of systemd units' },
    image: { value: 'IMAGE', doc: 'the container image for --compose', default: 'raftmq' },
    ...ALT_NAME_OPTION,
    ...COMMON_OPTIONS,
  },
  notes: [
    'Give 1, 3 or 5 hosts, or 2 and --witness. Each host in --hosts runs a broker, a NameServer and the console, with TLS and access control enforced unless you give --migration.',
    'The command writes a new directory, and saves a context with the name of that directory. It overwrites nothing, and connects to no host.',
  ],
  run: async (context) => {
    const { options, variables } = context;
    const directory = directoryOf(options);
    const layout = newLayout(options);
    const name = layout.context;
    const contexts = readContexts(variables);
    // `create` reports an existing directory. Deleting the context would not help then.
    if (contexts.byName.has(name) && !existsSync(directory.path))
      throw new UsageError(
        `the context ${name} exists, and is not overwritten; use another --dir, or run "raftmq context delete ${name}"`,
      );
    const expiresAt = await directory.create(layout);
    contexts.current ??= name;
    contexts.byName.set(name, {
      namesrv: serviceAddresses(layout, 'namesrv').join(';'),
      endpoints: serviceAddresses(layout, 'grpc').join(';'),
      user: 'admin',
      'password-file': resolve(directory.path, 'admin-password'),
      'tls-ca': resolve(directory.path, 'ca.crt'),
    });
    try {
      writeContexts(variables, contexts);
    } catch (error) {
      rmSync(directory.path, { recursive: true });
      throw error;
    }
    return report(context, machinesOf(layout), expiresAt, {
      facts: [
        `Saved the context ${name}. The current context is ${contexts.current}.`,
        `The settings for Java and Spring Boot applications are in ${join(directory.path, CLIENTS_DIRECTORY)}.`,
        ...floatingFacts(layout, layout.hosts[0]!),
        ...(layout.admits === undefined
          ? []
          : [
              `The hosts admit ${layout.admits.join(' and ')} clients. After the migration, run "raftmq init secure".`,
            ]),
        `Back up ${directory.path} and keep it private: it has the CA's key and the cluster secret.`,
      ],
      commands: [
        ...deployCommands(directory, layout, []),
        `raftmq quickstart --context ${name}`,
        `cat ${shellWord(join(directory.path, 'admin-password'))}`,
      ],
      afterward: `Then log in as admin at https://${serviceAddresses(layout, 'console')[0]}`,
    });
  },
};

/** `raftmq init add`. */
export const initAddCommand: Command = {
  positionals: [],
  options: {
    ...MEMBER_OPTIONS,
    ...FLOATING_OPTION,
    'broker-group': {
      value: 'NAME',
      doc: 'an existing broker group to add replicas to, or the name of a new one',
    },
    ...COMMON_OPTIONS,
  },
  notes: [
    'An added host runs no NameServer and no console. The files of the other hosts change only if their broker group has a floating address.',
    'A host can run a broker of one broker group and the witness of another. With --witness and without --hosts, the command adds a witness to two installed replicas.',
    'Without --hosts and --witness, the command gives an installed broker group a floating address, or removes it with "--floating-address none". Clients keep running while you deploy that.',
  ],
  run: async (context) => {
    const { options } = context;
    const directory = directoryOf(options);
    const before = directory.readLayout();
    const brokerGroup = options.required('broker-group');
    const isFloatingOnly =
      options.has('floating-address') && !options.has('hosts') && !options.has('witness');
    if (isFloatingOnly && options.text('floating-address') === 'none')
      return removeFloatingAddress(context, directory, brokerGroup);
    const grown = isFloatingOnly ? before : withMemberOptions(before, options);
    const layout = withFloatingOption(grown, options);
    const replicas = layout.hosts.slice(before.hosts.length);
    const witnesses = layout.witnesses?.slice(before.witnesses?.length ?? 0) ?? [];
    const hosts = [...replicas, ...witnesses];
    const member = layout.hosts.find((host) => host.brokerGroup === brokerGroup)!;
    const expiresAt = await directory.add(keepingFloatingAddresses(layout), hosts, brokerGroup);
    // Each keepalived must know a new host before that host can take the address.
    const updated = directory
      .presentHosts(before)
      .filter(
        (host) => host.brokerGroup === brokerGroup && floatingAddressOf(layout, host) !== undefined,
      );
    const update = [deployScript(directory), ...updated.map(({ address }) => address)].join(' ');
    const facts = floatingFacts(layout, member);
    if (isFloatingOnly)
      return report(context, updated, expiresAt, {
        facts,
        commands: [update],
        afterward:
          'It restarts one broker at a time. "raftmq raft status" then shows which one holds the address.',
      });
    const joins = before.hosts.some((host) => host.brokerGroup === brokerGroup);
    const changes = joins
      ? [replicas.map(peerOf), witnesses.map(witnessPeerOf)]
          .filter((peers) => peers.length > 0)
          .map((peers) => `raft add ${brokerGroup} ${peers.map(shellWord).join(' ')}`)
      : [`cluster join ${brokerGroup}`];
    return report(context, hosts, expiresAt, {
      facts,
      commands: [
        ...(updated.length > 0 ? [update] : []),
        ...deployCommands(directory, layout, hosts),
        ...changes.map((change) => `raftmq ${change} --context ${layout.context}`),
      ],
      afterward: joins
        ? `Then set "join: true" in broker.yaml of the other replicas of ${brokerGroup}, on the hosts and in ${directory.path}.`
        : 'The last command gives the new broker group a part of the ordered topics.',
    });
  },
};

function removeFloatingAddress(
  context: CommandContext,
  directory: ClusterDirectory,
  brokerGroup: string,
): number {
  const layout = withoutFloatingAddress(directory.readLayout(), brokerGroup);
  const hosts = directory.presentHosts(layout).filter((host) => host.brokerGroup === brokerGroup);
  directory.removeFloatingAddress(layout, hosts);
  const addresses = hosts.map(({ address }) => address);
  const command = [deployScript(directory), ...addresses].join(' ');
  printChange(
    context,
    `Removed the floating address from the files of ${brokerGroup}.\n\nNext, run:\n  ${command}\nIt restarts one broker at a time.`,
    { directory: directory.path, hosts: addresses, commands: [command] },
  );
  return 0;
}

/** `raftmq init renew`. */
export const initRenewCommand: Command = {
  positionals: [],
  options: {
    ...ALT_NAME_OPTION,
    'witness-keys': {
      doc: "also write each witness's key from cluster-secret in --dir: when you rotate that secret, or to take it away from a witness of an earlier version",
    },
    ...COMMON_OPTIONS,
  },
  notes: [
    'The CA and the keys of the certificates stay the same, so clients need no change.',
    'Use --witness-keys only after all brokers and witnesses have been upgraded to this version.',
  ],
  run: async (context) => {
    const directory = directoryOf(context.options);
    const before = directory.readLayout();
    const added = parseNames('alt-name', context.options.list('alt-name'));
    const layout = { ...before, altNames: [...new Set([...before.altNames, ...added])] };
    const writesKeys = context.options.flag('witness-keys');
    const expiresAt = await directory.renew(layout, writesKeys);
    return report(context, directory.presentMachines(layout), expiresAt, {
      facts: writesKeys ? ['A witness whose key has changed is restarted.'] : [],
      commands: [deployScript(directory)],
      afterward: 'The services then load the certificates within a minute, without a restart.',
    });
  },
};

/** The cluster's directory that the flags name. */
export function directoryOf(options: ParsedOptions): ClusterDirectory {
  return new ClusterDirectory(options.required('dir'), options.integer('days', 1, CA_VALID_DAYS));
}

function withMemberOptions(layout: Layout, options: ParsedOptions): Layout {
  const hasWitness = options.has('witness');
  if (!hasWitness) options.required('hosts');
  const addresses = parseNames('hosts', options.list('hosts'));
  const witnesses = hasWitness ? parseNames('witness', [options.text('witness')]) : [];
  if (hasWitness && witnesses.length !== 1)
    throw new UsageError(`--witness has ${witnesses.length} hosts; give one`);
  return withMembers(layout, options.required('broker-group'), addresses, witnesses[0]);
}

function newLayout(options: ParsedOptions): Layout {
  if (options.isGiven('image') && !options.flag('compose'))
    throw new UsageError('--image applies only to containers: add --compose');
  const context = basename(resolve(options.text('dir')));
  checkContextName(context);
  const layout = {
    context,
    ...(options.isGiven('cluster') && { cluster: checkName('cluster', options.text('cluster')) }),
    image: options.flag('compose') ? options.required('image') : null,
    altNames: parseNames('alt-name', options.list('alt-name')),
    ...(options.has('migration') && {
      admits:
        options.choice('migration', MIGRATION_CLIENTS) === 'anonymous'
          ? ADMISSIONS
          : (['plaintext'] as const),
    }),
    hosts: [],
  };
  return withFloatingOption(withMemberOptions(layout, options), options);
}

function withFloatingOption(layout: Layout, options: ParsedOptions): Layout {
  if (!options.has('floating-address')) return layout;
  return withFloatingAddress(
    layout,
    options.required('broker-group'),
    options.text('floating-address'),
  );
}

function floatingFacts(layout: Layout, host: Host): string[] {
  const address = floatingAddressOf(layout, host);
  if (address !== undefined)
    return [
      `Remoting clients reach ${host.brokerGroup} at ${address}. Its hosts need the package keepalived.`,
    ];
  if (!canFailOver(layout, host.brokerGroup)) return [];
  return [
    `After a failure, remoting clients pause for up to a minute. To make that seconds, run "raftmq init add --broker-group ${host.brokerGroup} --floating-address IP/PREFIX". Most clouds need a load balancer instead.`,
  ];
}

/** The command that deploys the files of all hosts. */
export function deployScript({ path }: ClusterDirectory): string {
  return `sh ${shellWord(join(path, 'deploy.sh'))}`;
}

function deployCommands(
  directory: ClusterDirectory,
  { image }: Layout,
  hosts: readonly Machine[],
): string[] {
  const file = image === null ? `raftmq-cli-${VERSION.split('+')[0]}.tgz` : 'raftmq-image.tar';
  return [
    ...(image === null ? [] : [`docker save --output ${file} ${shellWord(image)}`]),
    [deployScript(directory), file, ...hosts.map(({ address }) => address)].join(' '),
  ];
}

function report(
  context: CommandContext,
  hosts: readonly Machine[],
  expiresAt: Date,
  { facts = [], commands, afterward }: { facts?: string[]; commands: string[]; afterward: string },
): number {
  const directory = context.options.text('dir');
  const addresses = hosts.map(({ address }) => address);
  const lines = [
    `Wrote the files for ${addresses.join(', ')} to ${directory}.`,
    `The certificates expire on ${expiresAt.toISOString().slice(0, 10)}. Before then, run "raftmq init renew".`,
    ...facts,
    '',
    'Next, run:',
    ...commands.map((command) => `  ${command}`),
    afterward,
  ];
  const change = { directory, hosts: addresses, expiresAtMs: expiresAt.getTime(), commands };
  printChange(context, lines.join('\n'), change);
  return 0;
}
