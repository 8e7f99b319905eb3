import { nodeDisk, type Logger } from '@raftmq/base';
import {
  UNSAVED_SETTINGS_FILE_NAME,
  unsavedSettingsFile,
  type UnsavedSettings,
} from '@raftmq/broker-store';
import { finding, type HealthFinding, type NameserverClient } from '@raftmq/protocol';
import { type peerProto, type UnaryHandlers } from '@raftmq/rpc';
import { type LiveSettings } from '../../config/live-settings.js';
import { type BrokerSettings } from '../../config/settings.js';
import { type PeerCalls } from '../peers/peer-calls.js';
import { type GroupAddresses } from './addresses.js';
import { type RegistrationClient } from './registration-client.js';

const CALL_TIMEOUT_MS = 1_000;

/** New values, already validated. `advertisedPort` applies to both protocols. */
export type OwnChange = Partial<
  Pick<BrokerSettings, 'advertisedHost' | 'advertisedPort' | 'namesrvAddr'>
>;

export interface OwnSettingsOptions {
  readonly live: Pick<LiveSettings, 'setUntilRestart' | 'current'>;
  readonly addresses: GroupAddresses;
  readonly peers: Pick<PeerCalls, 'askOthers' | 'nodeId'>;
  readonly nameservers: Pick<NameserverClient, 'setAddresses'> | null;
  readonly registration: () => RegistrationClient | null;
  readonly logger: Logger;
}

/** Changes how clients find this replica, until it restarts. `doctor` reports each change until it is configured. */
export class OwnSettings {
  readonly #options: OwnSettingsOptions;
  readonly #file: ReturnType<typeof unsavedSettingsFile>;
  #configured: Record<string, string> = {};
  #unsaved: UnsavedSettings = {};

  constructor(options: OwnSettingsOptions) {
    const { live, logger } = options;
    this.#options = options;
    this.#file = unsavedSettingsFile({ disk: nodeDisk, directory: live.current.dataDir, logger });
  }

  /** Keeps the earlier changes whose setting the operator has not edited since. */
  async open(): Promise<void> {
    this.#configured = this.#values();
    const earlier = Object.entries((await this.#file.load()) ?? {});
    const undone = earlier.filter(
      ([name, { configured }]) => this.#configured[name] === configured,
    );
    this.#unsaved = Object.fromEntries(undone);
    if (undone.length > 0) this.#options.logger.warn(this.#unsaved, 'restart has undone settings');
    if (undone.length < earlier.length) await this.#file.save(this.#unsaved);
  }

  findings(): HealthFinding[] {
    const { dataDir } = this.#options.live.current;
    return Object.entries(this.#unsaved).map(([name, { value }]) => {
      const isInEffect = this.#values()[name] === value;
      return finding(
        'setting-unsaved',
        { name, value },
        `${name} was set to ${value} with updateBrokerConfig, which ${isInEffect ? 'the next restart undoes' : 'a restart has undone'}`,
        `put it into the broker's configuration, and restart the broker. To drop the change instead, delete ${dataDir}/${UNSAVED_SETTINGS_FILE_NAME} before the restart`,
      );
    });
  }

  /** Resolves when the other replicas that are reachable know the new address. */
  async change(change: OwnChange): Promise<void> {
    const { live, addresses, peers, nameservers, registration, logger } = this.#options;
    const { advertisedHost: host, advertisedPort: port, namesrvAddr } = change;
    live.setUntilRestart(change);
    logger.warn(change, 'settings changed until the next restart');
    if (host !== undefined) addresses.advertise({ host });
    if (port !== undefined) addresses.advertise({ port });
    if (namesrvAddr !== undefined) {
      nameservers?.setAddresses(namesrvAddr);
      registration()?.setAddresses(namesrvAddr);
    }
    registration()?.changed();
    await this.#record(Object.keys(change));
    // A replica that is down learns the address from the next handshake.
    const note = { nodeId: peers.nodeId, address: addresses.advertised };
    await peers.askOthers('NoteAdvertised', note, CALL_TIMEOUT_MS);
  }

  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    const unary = ({ nodeId, address }: peerProto.NoteAdvertisedRequest): object => {
      const { addresses } = this.#options;
      if (addresses.peers.some((peer) => peer.nodeId === nodeId)) addresses.learn(nodeId, address);
      return {};
    };
    return { NoteAdvertised: { unary } };
  }

  #values(): Record<keyof OwnChange, string> & Record<string, string> {
    const { live, addresses } = this.#options;
    const { host, port } = addresses.own;
    const namesrvAddr = live.current.namesrvAddr.join(';');
    return { advertisedHost: host, advertisedPort: String(port), namesrvAddr };
  }

  #record(names: readonly string[]): Promise<void> {
    const values = this.#values();
    const all = { ...this.#unsaved };
    for (const name of names)
      all[name] = { value: values[name]!, configured: this.#configured[name]! };
    const differing = Object.entries(all).filter(([, one]) => one.value !== one.configured);
    return this.#file.save((this.#unsaved = Object.fromEntries(differing)));
  }
}
