import { type Logger } from '@raftmq/base';
import { type NameserverClient } from '@raftmq/protocol';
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
  readonly live: Pick<LiveSettings, 'setUntilRestart'>;
  readonly addresses: GroupAddresses;
  readonly peers: Pick<PeerCalls, 'askOthers' | 'nodeId'>;
  readonly nameservers: Pick<NameserverClient, 'setAddresses'> | null;
  readonly registration: () => RegistrationClient | null;
  readonly logger: Logger;
}

/** Changes how clients find this replica, until it restarts. */
export class OwnSettings {
  readonly #options: OwnSettingsOptions;

  constructor(options: OwnSettingsOptions) {
    this.#options = options;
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
}
