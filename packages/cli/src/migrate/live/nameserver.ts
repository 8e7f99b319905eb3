import { responseCode, type TypedRemotingClient } from '@raftmq/protocol';
import { brokersAt, nameserverAt, propertiesIn, type Transport } from '../remoting-broker.js';
import { decodeResponse, type BrokerData, type Route } from '../responses.js';

type Kind = 'RocketMQ 4' | 'RocketMQ 5' | 'RaftMQ';

/** The server at the address of one of the old cluster's NameServers. */
export class Nameserver {
  readonly address: string;
  readonly kind: Kind;
  /** Its settings, by RocketMQ's names. */
  readonly config: ReadonlyMap<string, string>;
  readonly brokers: readonly BrokerData[];
  readonly #client: TypedRemotingClient;

  private constructor(
    client: Transport,
    address: string,
    config: Map<string, string>,
    brokers: BrokerData[],
  ) {
    const release = config.has('supportActingMaster') ? 'RocketMQ 5' : 'RocketMQ 4';
    this.#client = nameserverAt(client, address);
    this.address = address;
    this.kind = config.has('kvConfigPath') ? release : 'RaftMQ';
    this.config = config;
    this.brokers = brokers;
  }

  /** @throws MqError HA_NOT_AVAILABLE; CONFIG_INVALID if the server is not a NameServer */
  static async open(client: Transport, address: string): Promise<Nameserver> {
    const brokers = await brokersAt(client, address);
    const config = propertiesIn(await nameserverAt(client, address).invoke('GET_NAMESRV_CONFIG'));
    return new Nameserver(client, address, config, brokers);
  }

  /** Whether a broker group had a master here when this was opened. */
  lists(name: string): boolean {
    return this.brokers.some(
      ({ brokerName, brokerAddrs }) => brokerName === name && 0 in brokerAddrs,
    );
  }

  /** The route has no queues if the topic is unknown. */
  async route(topic: string): Promise<Route> {
    const options = { accepted: [responseCode.TOPIC_NOT_EXIST] };
    const response = await this.#client.call('GET_ROUTEINFO_BY_TOPIC', { topic }, options);
    if (response.code !== responseCode.SUCCESS) return { queueDatas: [], brokerDatas: [] };
    return decodeResponse(this.address, 'GET_ROUTEINFO_BY_TOPIC', response);
  }

  /**
   * Changes the permissions of several broker groups in a route at once, until those register a
   * change. Does nothing at a release that cannot.
   * @param permit is awaited right before the change
   */
  async setPermissions(
    topic: string,
    permissions: ReadonlyMap<string, number>,
    permit: () => Promise<void>,
  ): Promise<void> {
    if (this.kind !== 'RocketMQ 5') return;
    const queueDatas = (await this.route(topic)).queueDatas.map((data) => ({
      ...data,
      perm: permissions.get(data.brokerName) ?? data.perm,
    }));
    if (queueDatas.length === 0) return;
    await permit();
    await this.#client.call('REGISTER_TOPIC_IN_NAMESRV', { topic }, { body: { queueDatas } });
  }
}
