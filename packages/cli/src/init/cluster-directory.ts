/*
 * The directory that `raftmq init` writes: the CA, the secrets, and one directory for each host.
 *
 * A host's directory never has the CA's key or another host's key, and only that of a broker has the
 * cluster secret. Nothing is written before all contents are computed. The keys and secrets of a
 * broker in `cluster.json` are never replaced.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseDocument } from 'yaml';
import { ClusterSecret, WitnessKey } from '@raftmq/auth';
import { errorText, replaceFileSync } from '@raftmq/base';
import { UsageError } from '../command.js';
import { createAuthority, createKey, Issuer } from './certificates.js';
import { clientFiles } from './client-files.js';
import {
  configurationOf,
  type Files,
  inheritedWitness,
  readTemplate,
  withAddedService,
  withAddresses,
  withAdmissions,
  withFloatingFiles,
  withWitnessCredentials,
} from './host-files.js';
import {
  brokerAt,
  floatingAddressOf,
  type Host,
  ipOf,
  type Layout,
  type Machine,
  machinesOf,
  type Witness,
  witnessAt,
} from './layout.js';
import { issueForWitness, WITNESS_FILES } from './witness-files.js';

const LAYOUT_FILE = 'cluster.json';

/** Each method that writes returns the time at which its certificates expire. */
export class ClusterDirectory {
  readonly path: string;
  readonly #validDays: number;

  constructor(path: string, validDays: number) {
    this.path = path;
    this.#validDays = validDays;
  }

  /** @throws UsageError if the directory exists */
  async create(layout: Layout): Promise<Date> {
    this.#requireAbsent('');
    const authority = await createAuthority();
    const issuer = new Issuer(authority, this.#validDays);
    const files: Files = {
      '.gitignore': '*\n',
      'ca.crt': authority.certificate,
      'ca.key': authority.key,
      'cluster-secret': `${randomBytes(32).toString('hex')}\n`,
      'admin-password': `${randomBytes(16).toString('hex')}\n`,
      'deploy.sh': readTemplate('deploy.sh').replace('@CONTEXT@', layout.context),
    };
    for (const host of machinesOf(layout))
      Object.assign(files, await filesOf(layout, host, issuer, (name) => files[name]!));
    this.#write({ ...files, ...layoutFile(layout) }, 'create');
    return issuer.expiresAt;
  }

  /**
   * Writes the files of new members of a broker group, and its floating address.
   *
   * @param layout includes the new members
   * @param hosts their hosts, which may already run a service of another broker group
   * @throws UsageError if a host that is new to the cluster has a directory, or the CA is unusable
   */
  async add(layout: Layout, hosts: readonly Machine[], brokerGroup: string): Promise<Date> {
    const issuer = this.#issuer();
    const before = this.readLayout();
    const files: Files = {};
    const others = await this.#floatingFiles(layout, brokerGroup, issuer, hosts);
    const read = (path: string): string => this.#read(path);
    for (const host of hosts) {
      if ((brokerAt(before, host) ?? witnessAt(before, host)) === undefined) {
        this.#requireAbsent(pathOf(host));
        Object.assign(files, await filesOf(layout, host, issuer, read));
        continue;
      }
      const added = withAddedService(before, layout, host, (name) => read(pathOf(host, name)));
      Object.assign(others, below(host, added));
      if ('witness.yaml' in added)
        Object.assign(others, await witnessSecrets(layout, witnessAt(layout, host)!, issuer, read));
      if (!('broker.yaml' in added)) continue;
      // A witness that an earlier version has set up has a node's key already.
      const hasKey = this.#has(pathOf(host, 'tls.key'));
      Object.assign(
        others,
        await brokerSecrets(layout, host, issuer, read, hasKey ? read : undefined),
      );
    }
    this.#write(files, 'create');
    this.#write({ ...others, ...layoutFile(layout) }, 'replace');
    return issuer.expiresAt;
  }

  /**
   * Keeps the keys, so that a running node never reads a certificate with the wrong key.
   *
   * @param writesWitnessKeys also derives the key of each witness from `cluster-secret`, and takes
   *   the cluster secret and the node certificate away from those that have them
   * @throws UsageError if a key is missing, or the CA is unusable
   */
  async renew(layout: Layout, writesWitnessKeys = false): Promise<Date> {
    const issuer = this.#issuer();
    const files = layoutFile(layout);
    const read = (path: string): string => this.#read(path);
    const obsolete: string[] = [];
    for (const host of this.presentMachines(layout)) {
      const witness = witnessAt(layout, host);
      const keyPath = pathOf(host, WITNESS_FILES.tlsKey);
      const tlsKey = this.#has(keyPath) ? read(keyPath) : undefined;
      if (witness !== undefined && writesWitnessKeys) {
        const settings = withWitnessCredentials(read(pathOf(host, 'witness.yaml')));
        // An older script does not know these files.
        const updated = { 'witness.yaml': settings, 'install.sh': readTemplate('install.sh') };
        Object.assign(
          files,
          await witnessSecrets(layout, witness, issuer, read, tlsKey),
          below(host, updated),
        );
      } else if (witness !== undefined && tlsKey !== undefined)
        Object.assign(files, await witnessCertificate(witness, issuer, tlsKey));
      if (writesWitnessKeys && brokerAt(layout, host) === undefined)
        obsolete.push(
          ...['cluster-secret', 'tls.crt', 'tls.key'].map((name) => pathOf(host, name)),
        );
      else if (brokerAt(layout, host) !== undefined || tlsKey === undefined)
        Object.assign(files, await certificatesOf(layout, host, issuer, read));
    }
    this.#write(files, 'replace');
    for (const name of obsolete) rmSync(join(this.path, name), { force: true });
    return issuer.expiresAt;
  }

  /**
   * Writes the files of a host from those of the host that it replaces. Until `cluster.json` names it,
   * nothing of it has been deployed, so a repetition may write new keys.
   */
  async replace(layout: Layout, machine: Machine, lost: Machine): Promise<void> {
    const issuer = this.#issuer();
    const files = await filesOf(layout, machine, issuer, (name) => this.#read(name));
    const readLost = (name: string): string => this.#read(pathOf(lost, name));
    const host = brokerAt(layout, machine);
    if (host !== undefined)
      Object.assign(
        files,
        below(host, withAddresses(layout, host, readLost, lost.address)),
        await this.#floatingFiles(layout, host.brokerGroup, issuer, [host]),
      );
    const witness = witnessAt(layout, machine);
    if (witness !== undefined)
      Object.assign(files, below(witness, inheritedWitness(witness, readLost('witness.yaml'))));
    this.#write(files, 'replace');
    this.#write(layoutFile(layout), 'replace');
  }

  /** Removes the floating address from the files of these hosts. `layout` no longer has it. */
  removeFloatingAddress(layout: Layout, hosts: readonly Host[]): void {
    const files: Files = {};
    for (const host of hosts) {
      const broker = parseDocument(this.#read(pathOf(host, 'broker.yaml')));
      broker.delete('floatingAddress');
      files[pathOf(host, 'broker.yaml')] = String(broker);
    }
    this.#write(files, 'replace');
    for (const host of hosts)
      for (const name of ['keepalived.conf', 'raftmq-keepalived.service'])
        rmSync(join(this.path, pathOf(host, name)), { force: true });
    // Last, so that an interrupted run can be repeated.
    this.#write(layoutFile(layout), 'replace');
  }

  /** Deletes the directory of a replaced host, so that it is no longer deployed. */
  deleteHost(address: string): void {
    rmSync(join(this.path, 'hosts', address), { recursive: true, force: true });
  }

  /** Updates the NameServers and the membership in the settings of all hosts. */
  updateAddresses(layout: Layout): void {
    for (const host of this.presentHosts(layout)) {
      const files = withAddresses(layout, host, (name) => this.#read(pathOf(host, name)));
      this.#write(below(host, files), 'replace');
    }
  }

  /** Updates which clients all hosts admit. */
  updateAdmissions(layout: Layout): void {
    const files: Files = {};
    for (const host of this.presentHosts(layout))
      Object.assign(
        files,
        below(
          host,
          withAdmissions(layout, host, (name) => this.#read(pathOf(host, name))),
        ),
      );
    this.#write({ ...files, ...layoutFile(layout) }, 'replace');
  }

  /** The hosts whose directories have not been deleted, including those with only a witness. */
  presentMachines(layout: Layout): Machine[] {
    return machinesOf(layout).filter((host) => existsSync(join(this.path, pathOf(host))));
  }

  /** The hosts of brokers whose directories have not been deleted. */
  presentHosts({ hosts }: Layout): Host[] {
    return hosts.filter((host) => existsSync(join(this.path, pathOf(host))));
  }

  /** @throws UsageError if `raftmq init` did not write this directory */
  readLayout(): Layout {
    const text = this.#read(LAYOUT_FILE);
    try {
      const layout = JSON.parse(text) as Layout;
      const present = this.presentHosts(layout);
      const hosts = layout.hosts.map((host) => ({ ...host, isRemoved: !present.includes(host) }));
      const witnesses = layout.witnesses?.map((witness) => ({
        ...witness,
        isRemoved: !existsSync(join(this.path, pathOf(witness, 'witness.yaml'))),
      }));
      return { ...layout, hosts, ...(witnesses && { witnesses }), altNames: [...layout.altNames] };
    } catch {
      throw new UsageError(`${join(this.path, LAYOUT_FILE)} is malformed; restore your backup`);
    }
  }

  /** What a floating address needs on the hosts of a broker group that are not new. */
  async #floatingFiles(
    layout: Layout,
    brokerGroup: string,
    issuer: Issuer,
    added: readonly Machine[],
  ): Promise<Files> {
    const files: Files = {};
    for (const host of this.presentHosts(layout)) {
      if (host.brokerGroup !== brokerGroup || added.some(({ address }) => address === host.address))
        continue;
      const changed = withFloatingFiles(layout, host, (name) => this.#read(pathOf(host, name)));
      Object.assign(files, below(host, changed));
      if ('broker.yaml' in changed)
        Object.assign(
          files,
          await certificatesOf(layout, host, issuer, (path) => this.#read(path)),
        );
    }
    return files;
  }

  #issuer(): Issuer {
    const authority = { certificate: this.#read('ca.crt'), key: this.#read('ca.key') };
    return new Issuer(authority, this.#validDays);
  }

  #has(name: string): boolean {
    return existsSync(join(this.path, name));
  }

  #requireAbsent(name: string): void {
    const path = join(this.path, name);
    if (existsSync(path))
      throw new UsageError(`${path} exists, and is not overwritten; move it, or use another --dir`);
  }

  #read(name: string): string {
    try {
      return readFileSync(join(this.path, name), 'utf8');
    } catch (error) {
      throw new UsageError(
        `cannot read ${name}: ${errorText(error)}; --dir must have the files that "raftmq init" wrote`,
      );
    }
  }

  #write(files: Files, how: 'create' | 'replace'): void {
    writeFiles(this.path, files, how);
  }
}

/** Writes files durably. Only certificates are readable for others. */
export function writeFiles(directory: string, files: Files, how: 'create' | 'replace'): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    const written = how === 'create' ? path : `${path}.${process.pid}.tmp`;
    const mode = name.endsWith('.crt') ? 0o644 : 0o600;
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileSync(written, text, { mode, flag: 'wx', flush: true });
    if (how === 'replace') replaceFileSync(written, path);
  }
}

function pathOf({ address }: Machine, name = ''): string {
  return join('hosts', address, name);
}

function below(host: Machine, files: Files): Files {
  return Object.fromEntries(
    Object.entries(files).map(([name, text]) => [pathOf(host, name), text]),
  );
}

/** With the settings for clients, which follow from it. */
function layoutFile(layout: Layout): Files {
  const stored = (key: string, value: unknown): unknown =>
    key === 'isRemoved' ? undefined : value;
  return { ...clientFiles(layout), [LAYOUT_FILE]: `${JSON.stringify(layout, stored, 2)}\n` };
}

async function filesOf(
  layout: Layout,
  host: Machine,
  issuer: Issuer,
  readShared: (name: string) => string,
): Promise<Files> {
  const files = below(host, configurationOf(layout, host));
  files[pathOf(host, 'ca.crt')] = readShared('ca.crt');
  const witness = witnessAt(layout, host);
  return {
    ...files,
    ...(brokerAt(layout, host) && (await brokerSecrets(layout, host, issuer, readShared))),
    ...(witness && (await witnessSecrets(layout, witness, issuer, readShared))),
  };
}

/** @param keyAt gives the keys that the host has; by default, it gets new ones */
async function brokerSecrets(
  layout: Layout,
  host: Machine,
  issuer: Issuer,
  readShared: (name: string) => string,
  keyAt?: (path: string) => string,
): Promise<Files> {
  const files: Files = {};
  for (const name of ['cluster-secret', 'admin-password'])
    files[pathOf(host, name)] = readShared(name);
  const addKey = (path: string): string => (files[path] = createKey());
  return Object.assign(files, await certificatesOf(layout, host, issuer, keyAt ?? addKey));
}

async function witnessSecrets(
  { cluster = 'DefaultCluster' }: Layout,
  witness: Witness,
  issuer: Issuer,
  readShared: (name: string) => string,
  tlsKey = createKey(),
): Promise<Files> {
  const secret = new ClusterSecret('cluster-secret', readShared('cluster-secret'));
  const { text } = WitnessKey.derive(secret, { ...witness, cluster });
  return {
    ...below(witness, { [WITNESS_FILES.key]: text, [WITNESS_FILES.tlsKey]: tlsKey }),
    ...(await witnessCertificate(witness, issuer, tlsKey)),
  };
}

async function witnessCertificate(
  witness: Witness,
  issuer: Issuer,
  tlsKey: string,
): Promise<Files> {
  const certificate = await issueForWitness(issuer, tlsKey, witness.brokerGroup, [witness.address]);
  return below(witness, { [WITNESS_FILES.certificate]: certificate });
}

async function certificatesOf(
  layout: Layout,
  host: Machine,
  issuer: Issuer,
  keyAt: (path: string) => string,
): Promise<Files> {
  // Loopback is for tools on the host, and for SSH tunnels.
  const names = [host.address, ...layout.altNames, 'localhost', '127.0.0.1'];
  const broker = brokerAt(layout, host);
  const floating = broker && floatingAddressOf(layout, broker);
  if (floating !== undefined) names.push(ipOf(floating));
  const issue = async (role: 'node' | 'console', stem: string): Promise<Files> => ({
    [`${stem}.crt`]: await issuer.issue(role, keyAt(`${stem}.key`), names),
  });
  return {
    ...(await issue('node', pathOf(host, 'tls'))),
    ...(broker?.isInitial === true ? await issue('console', pathOf(host, 'console')) : {}),
  };
}
