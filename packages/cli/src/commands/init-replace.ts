import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Command, type CommandContext, ParsedOptions, UsageError } from '../command.js';
import { withAdmin, withConnection } from '../connection.js';
import { contextNamed, readContexts, writeContexts } from '../contexts.js';
import { type ClusterDirectory } from '../init/cluster-directory.js';
import {
  brokerAt,
  floatingAddressOf,
  type Host,
  type Layout,
  type Machine,
  machinesOf,
  parseNames,
  peerOf,
  planReplacement,
  serviceAddresses,
  type Witness,
  witnessAt,
  witnessPeerOf,
} from '../init/layout.js';
import { DIRECTORY_OPTIONS, directoryOf } from './init.js';
import { raftAddCommand, raftRemoveCommand, raftReplaceCommand } from './replicas.js';

/** `raftmq init replace`. Each step can be repeated, and `cluster.json` records the first one. */
export const initReplaceCommand: Command = {
  positionals: ['LOST_HOST', 'NEW_HOST', '[PACKAGE]'],
  options: DIRECTORY_OPTIONS,
  notes: [
    'The command installs NEW_HOST over SSH with the services and settings of LOST_HOST, and makes it a replica in its place. It then restarts the other hosts, one at a time, with the new address.',
    'If LOST_HOST ran a witness, NEW_HOST gets a witness with a new node ID, and the old one is removed.',
    'PACKAGE is as for deploy.sh, in the version that the cluster runs. If the command is interrupted, run it again.',
  ],
  run: async (context) => {
    const { positionals, options, output, variables } = context;
    const [lost = '', address = ''] = parseNames('hosts', positionals.slice(0, 2));
    const file = positionals.slice(2);
    if (!file.every((path) => existsSync(path)))
      throw new UsageError(`the package ${file[0]} does not exist`);
    const directory = directoryOf(options);
    const layout = await recordReplacement(context, directory, lost, address);
    const { host, witness } = successorsOf(layout, lost, address);
    // On a late repetition, the old address may belong to a new host.
    if (!machinesOf(layout).some((one) => one.address === lost)) directory.deleteHost(lost);
    const contexts = readContexts(variables);
    contexts.byName.set(layout.context, {
      ...contextNamed(contexts, layout.context),
      namesrv: serviceAddresses(layout, 'namesrv').join(';'),
      endpoints: serviceAddresses(layout, 'grpc').join(';'),
    });
    writeContexts(variables, contexts);

    // Each keepalived must know the new host before that host can take the floating address.
    const peers = directory
      .presentHosts(layout)
      .filter((one) => one !== host && one.brokerGroup === host?.brokerGroup);
    if (host !== undefined && floatingAddressOf(layout, host) !== undefined)
      await deploy(context, directory, ['--no-doctor', ...peers.map((one) => one.address)]);
    await deploy(context, directory, ['--no-doctor', ...file, address]);
    const change = (command: Command, ...words: string[]): Promise<number> =>
      command.run({ ...context, positionals: words, options: connectionOf(context, layout) });
    // The witness comes first, because a replica can take long to copy the data.
    if (witness !== undefined) {
      await change(raftRemoveCommand, witness.brokerGroup, String(witness.replaces!.nodeId));
      await change(raftAddCommand, witness.brokerGroup, witnessPeerOf(witness));
    }
    if (host !== undefined) await change(raftReplaceCommand, host.brokerGroup, peerOf(host));
    // Only now does the log have the membership, which `join` needs.
    directory.updateAddresses(layout);
    await deploy(context, directory, []);
    output.data(`${address} has replaced ${lost}. Update the addresses in your applications.`);
    return 0;
  },
};

function connectionOf({ variables }: CommandContext, { context }: Layout): ParsedOptions {
  // The operator has declared the host lost, even if its witness returns for a moment.
  const values = new Map([
    ['context', [context]],
    ['yes', ['true']],
  ]);
  return withConnection(new ParsedOptions(raftReplaceCommand.options, values), variables);
}

/** The broker and the witness at `address` that have replaced those of the lost host. */
function successorsOf(
  layout: Layout,
  lostAddress: string,
  address: string,
): { host: Host | undefined; witness: Witness | undefined } {
  const host = brokerAt(layout, { address });
  const witness = witnessAt(layout, { address });
  return {
    host: host?.replaces === lostAddress && host.isRemoved !== true ? host : undefined,
    witness: witness?.replaces?.address === lostAddress ? witness : undefined,
  };
}

/** Writes the files of the new host, unless an earlier run has. */
async function recordReplacement(
  context: CommandContext,
  directory: ClusterDirectory,
  lostAddress: string,
  address: string,
): Promise<Layout> {
  const before = directory.readLayout();
  const { host, witness } = successorsOf(before, lostAddress, address);
  if ((host ?? witness) !== undefined) return before;
  const hosts = directory.presentMachines(before);
  const lost = hosts.find((one) => one.address === lostAddress);
  if (lost === undefined)
    throw new UsageError(
      `the cluster has no host ${lostAddress}; its hosts are ${hosts.map((one) => one.address).join(', ')}`,
    );
  if (address === lostAddress)
    throw new UsageError(
      `to install a host again at its old address, run "sh ${join(directory.path, 'deploy.sh')} PACKAGE ${address}"`,
    );
  const layout = planReplacement(before, lost, address);
  await requireLost(connectionOf(context, before), before, lost);
  await directory.replace(layout, { address }, lost);
  return layout;
}

async function requireLost(options: ParsedOptions, layout: Layout, lost: Machine): Promise<void> {
  const groups = await withAdmin(options, (admin) => admin.cluster.raftStatus({ digest: false }));
  const members = { broker: brokerAt(layout, lost), witness: witnessAt(layout, lost) };
  for (const [service, member] of Object.entries(members)) {
    if (member === undefined) continue;
    const { address, brokerGroup, nodeId } = member;
    const { replicas = [], witness } = groups.find(({ group }) => group === brokerGroup) ?? {};
    const isRunning =
      replicas.some(({ id, up }) => id === nodeId && up) ||
      (witness?.id === nodeId && witness.state !== 'down');
    if (isRunning)
      throw new Error(
        `the ${service} on ${address} is running; nothing was changed. Stop it first`,
      );
    if (!replicas.some(({ role, up }) => up && role === 'leader'))
      throw new Error(
        `${brokerGroup} has no leader that could admit a new host; nothing was changed. Run "raftmq doctor"`,
      );
  }
}

async function deploy(
  { variables, signal }: CommandContext,
  { path }: ClusterDirectory,
  args: readonly string[],
): Promise<void> {
  const child = spawn('sh', [join(path, 'deploy.sh'), ...args], {
    env: variables,
    stdio: 'inherit',
    signal,
  });
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0)
    throw new Error(
      'the replacement is not complete; correct the error above, and run the command again',
    );
}
