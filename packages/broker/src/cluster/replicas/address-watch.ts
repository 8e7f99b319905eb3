import { errorText, PeriodicTask, type Clock, type Logger } from '@raftmq/base';
import { internalAddressOf, type NameserverClient } from '@raftmq/protocol';
import { type RaftDriver } from '@raftmq/raft';
import { type BrokerSettings } from '../../config/settings.js';
import { type GroupAddresses } from '../nameservers/addresses.js';

interface AddressWatchOptions {
  readonly settings: Pick<BrokerSettings, 'cluster' | 'brokerGroup' | 'nodeId'>;
  readonly driver: Pick<RaftDriver, 'status' | 'role' | 'changeMembers'>;
  readonly addresses: Pick<GroupAddresses, 'memberAddressOf' | 'isUnconfirmed' | 'voters'>;
  readonly nameservers: Pick<NameserverClient, 'cluster'> | null;
  /** Called when the NameServers have responded. */
  readonly onLookup: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

const LOOKUP_INTERVAL_MS = 1_000;

/**
 * Follows members that get new addresses (ADR 0110). A replica asks the NameServers for those that it
 * does not reach, and the leader records in the log where it has reached them.
 */
export class AddressWatch {
  readonly #options: AddressWatchOptions;
  readonly #task: PeriodicTask;
  /** The member addresses at the NameServers; null if they were not needed, or did not respond. */
  #registered: ReadonlyMap<number, string> | null = null;

  constructor(options: AddressWatchOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#task = new PeriodicTask({
      clock,
      intervalMs: LOOKUP_INTERVAL_MS,
      run: () => {
        this.#record();
        return this.#lookUp();
      },
      onError: (error) => logger.debug({ error: errorText(error) }, 'address lookup failed'),
    });
  }

  start(): void {
    this.#task.start(0);
  }

  stop(): void {
    this.#task.stop();
  }

  /** Call it when the role, the members or an address have changed, also within a step of Raft. */
  changed(): void {
    if (this.#options.driver.role.writable) queueMicrotask(() => this.#record());
  }

  /** The address of a replica at the NameServers, if they have one. */
  hintsOf(nodeId: number): readonly string[] {
    const address = this.#registered?.get(nodeId);
    return address === undefined ? [] : [address];
  }

  /** Whether the other replicas may need the NameServers to find this one, and its ID is free there. */
  get needsRegistration(): boolean {
    const { settings, driver, addresses } = this.#options;
    const isSearching = driver.role.leaderId === null && addresses.voters.length > 1;
    return isSearching && this.#registered?.has(settings.nodeId) === false;
  }

  async #lookUp(): Promise<void> {
    const { settings, driver, nameservers, onLookup } = this.#options;
    const { id, members, peersConnected, leaderId } = driver.status();
    const others = members.filter((one) => one.id !== id && one.address !== '');
    const isNeeded = others.some((one) => leaderId === null || !peersConnected.includes(one.id));
    const groups = isNeeded ? await nameservers?.cluster().catch(() => undefined) : undefined;
    this.#registered = null;
    if (groups === undefined || !this.#task.isStarted) return;
    const own = groups.find(
      (one) => one.cluster === settings.cluster && one.brokerGroup === settings.brokerGroup,
    );
    const replicas = own?.replicas.filter(({ raftAddress }) => raftAddress !== '') ?? [];
    this.#registered = new Map(
      replicas.map((one) => [one.nodeId, `${one.raftAddress}@${internalAddressOf(one)}`]),
    );
    onLookup();
  }

  /** Only one change runs at a time, and its commit calls {@link changed} for the next. */
  #record(): void {
    const { driver, addresses, logger } = this.#options;
    if (!this.#task.isStarted || !driver.role.writable) return;
    const { id: ownId, members, witness, peersConnected } = driver.status();
    const isReached = (id: number): boolean => {
      if (id === ownId) return !addresses.isUnconfirmed;
      return id === witness?.id ? witness.isConnected : peersConnected.includes(id);
    };
    for (const { id, address: before } of [...members, ...(witness ? [witness] : [])]) {
      const address = addresses.memberAddressOf(id);
      if (before === '' || address === null || address === before || !isReached(id)) continue;
      if (driver.changeMembers({ kind: 'move', id, address }, new Map()) === null)
        return logger.info({ member: id, before, address }, 'member has a new address');
    }
  }
}
