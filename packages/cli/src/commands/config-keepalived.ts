import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { BlockList, isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join, resolve } from 'node:path';
import { type Command, JSON_OPTION, printChange, UsageError } from '../command.js';
import { keepalivedFilesFor } from '../init/host-files.js';
import { parseNames, PORTS } from '../init/layout.js';
import { convert } from './config-convert.js';

/** The port that `check-broker.sh` names. */
const METRICS_PORT = 5557;

interface BrokerConf {
  readonly floatingAddress?: string;
  readonly nodeId?: number;
  readonly metricsPort?: number;
  readonly remotingPort: number;
}

/** `raftmq config keepalived`. */
export const configKeepalivedCommand: Command = {
  positionals: ['FILE'],
  options: {
    hosts: {
      value: 'HOSTS',
      doc: 'the IPv4 addresses of all replicas of the broker group, separated by commas',
      multiple: true,
    },
    dir: { value: 'DIR', doc: 'the directory for the files', default: '/etc/raftmq-keepalived' },
    ...JSON_OPTION,
  },
  notes: [
    'Run it as root on the host of each replica. FILE is the broker.conf of that replica, with floatingAddress.',
    'The command writes the configuration, the health check and the systemd unit of keepalived, and replaces earlier ones. Run it again when the hosts change.',
  ],
  run: async ({ positionals: [path = ''], options, output }) => {
    options.required('hosts');
    const hosts = parseNames('hosts', options.list('hosts'));
    const directory = resolve(options.text('dir'));
    if (!/^[\w./-]+$/.test(directory))
      throw new UsageError(
        `--dir is "${directory}"; keepalived needs a path of letters, digits and "._-"`,
      );
    const settings = (await convert('broker', path)).settings as BrokerConf;
    const { floatingAddress = '', nodeId = 0, metricsPort = METRICS_PORT } = settings;
    if (!isIPv4(floatingAddress))
      throw new UsageError(
        `${path} has no IPv4 floatingAddress; add one, such as floatingAddress=10.0.0.100`,
      );
    if (metricsPort === 0)
      throw new UsageError(`metricsPort is 0 in ${path}; keepalived needs a fixed port`);
    const own = ownInterface(hosts, floatingAddress);
    const others = hosts.filter((host) => host !== own.address);
    const files = keepalivedFilesFor(`${floatingAddress}/${own.prefix}`, nodeId, others);
    const ports: Record<number, number> = {
      [METRICS_PORT]: metricsPort,
      [PORTS.grpc]: settings.remotingPort,
    };
    files['check-broker.sh'] = files['check-broker.sh']!.replace(/\b\d{4}\b/g, (port) =>
      String(ports[Number(port)] ?? port),
    );
    files['keepalived.conf'] = files['keepalived.conf']!.replace(
      /^(#.*\n)+/,
      '# Written by "raftmq config keepalived".\n',
    )
      .replace(/interface \w+/, `interface ${own.name}`)
      .replace(/script_user \w+/, 'script_user nobody');
    // The check runs as nobody, whatever the umask is.
    if (mkdirSync(directory, { recursive: true }) !== undefined) chmodSync(directory, 0o755);
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(directory, name), text.replaceAll('/etc/raftmq/', `${directory}/`));
      chmodSync(join(directory, name), 0o644);
    }
    const commands = [
      `systemctl enable ${directory}/raftmq-keepalived.service`,
      'systemctl reload-or-restart raftmq-keepalived',
    ];
    printChange(
      { options, output },
      `Wrote the files for ${floatingAddress}/${own.prefix} on ${own.name} to ${directory}.\n\nNext, install the package keepalived, and run:\n  ${commands.join('\n  ')}`,
      { directory, commands },
    );
    return 0;
  },
};

/** @throws UsageError unless this machine is one of the hosts, and all share a subnet with the address */
function ownInterface(
  hosts: readonly string[],
  floatingAddress: string,
): { name: string; address: string; prefix: number } {
  if (hosts.length < 2 || !hosts.every(isIPv4) || hosts.includes(floatingAddress))
    throw new UsageError(
      `--hosts is "${hosts.join(',')}"; give the IPv4 addresses of all replicas, without the floating address`,
    );
  const own = Object.entries(networkInterfaces())
    .flatMap(([name, all = []]) => all.map((one) => ({ name, ...one })))
    .find(({ address }) => hosts.includes(address));
  if (own === undefined)
    throw new UsageError(
      `this machine has none of the addresses ${hosts.join(', ')}; run the command on each of those hosts`,
    );
  const prefix = Number(own.cidr?.split('/')[1] ?? 32);
  const subnet = new BlockList();
  subnet.addSubnet(own.address, prefix);
  const outside = [floatingAddress, ...hosts].find((address) => !subnet.check(address));
  if (outside !== undefined)
    throw new UsageError(
      `${outside} is not in the subnet ${own.address}/${prefix} of ${own.name}, so the floating address cannot move; use a load balancer instead`,
    );
  return { name: own.name, address: own.address, prefix };
}
