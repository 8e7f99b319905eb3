/* Which producers are connected to the old brokers, what they send, and whether RaftMQ has seen them. */
import { isMqError, tryParseHostPort } from '@raftmq/base';
import { storedBornHost, storedProperty } from '@raftmq/protocol';
import { decodeResponse } from '../responses.js';
import { runtimeFigures } from '../unfinished.js';
import { type Clusters, type Survey } from './clusters.js';
import { type Finding, type QueueRange } from './steps/topic.js';

/** Of each queue, only this many of the newest messages are read. */
const READ_MAX = 32;
/** Every Java client has the first of these groups, also a consumer or a tool. Traces stay behind. */
const INTERNAL_GROUP = /^(CLIENT_INNER_PRODUCER$|_INNER_TRACE_PRODUCER)/;
/** A message with one of these has waited at the broker, so its arrival in a queue is no send. */
const WAITED_PROPERTIES = ['REAL_TOPIC', 'TIMER_OUT_MS'];
/** The releases before 4.9.4, which `plan` refuses. They never respond to the request. */
const WITHOUT_PRODUCER_LIST = /^(3\.|4\.[0-8]\.|4\.9\.[0-3]\b)/;

interface Producer {
  readonly clientId: string;
  readonly group: string;
  /** `ip:port` of its connection to an old broker. */
  readonly address: string;
}

/** Whether the operator has accepted a client by its ID, its IP address or its group. */
export function isAccepted({ isAccepted }: Survey, ...names: readonly string[]): boolean {
  return names.some((name) => isAccepted('client', tryParseHostPort(name)?.host ?? name));
}

/** It remembers every response, so use one for each survey. */
export class Producers {
  readonly #clusters: Clusters;
  readonly #survey: Survey;
  #connected: Promise<Producer[]> | undefined;
  #unseen: Promise<Producer[]> | undefined;

  constructor(clusters: Clusters, survey: Survey) {
    this.#clusters = clusters;
    this.#survey = survey;
  }

  /** Those that have sent RaftMQ no heartbeat. A client sends one to every master in any of its routes. */
  unseen(): Promise<Producer[]> {
    const read = async (): Promise<Producer[]> => {
      const connected = await this.#all();
      if (connected.length === 0) return [];
      const { clients } = await this.#clusters.admin.clients.list();
      const seen = new Set(clients.map(({ clientId }) => clientId));
      return connected.filter(
        ({ clientId, group, address }) =>
          !seen.has(clientId) && !isAccepted(this.#survey, clientId, group, address),
      );
    };
    return (this.#unseen ??= read());
  }

  /** The {@link unseen} producers that have sent one of the newest messages of the old queues. */
  async unprepared(topic: string, queues: readonly QueueRange[]): Promise<Finding[]> {
    const unseen = await this.unseen();
    if (unseen.length === 0) return [];
    const addresses = new Set((await this.#newest(topic, queues)).map(({ address }) => address));
    const senders = unseen.filter(({ address }) => addresses.has(address));
    return [...new Map(senders.map((one) => [one.clientId, one])).values()].map(
      ({ clientId, group, address }) => ({
        name: clientId,
        text: `producer ${clientId} of ${group} at ${address} has not connected to RaftMQ; check its network and "raftmq doctor", restart it if it has stored its list of queues, or add --accept client:${clientId}`,
      }),
    );
  }

  /** The clients that have sent the newest messages in some ranges, and that the operator has not accepted. */
  async senders(topic: string, queues: readonly QueueRange[]): Promise<Finding[]> {
    const found = new Map<string, Finding>();
    for (const { address, brokerGroup, hasWaited } of await this.#newest(topic, queues)) {
      if (hasWaited) continue;
      const { clientId = '', group = '' } =
        (await this.#all()).find((one) => one.address === address) ?? {};
      if (isAccepted(this.#survey, clientId, group, address)) continue;
      const who = clientId === '' ? 'a client' : `producer ${clientId} of ${group}`;
      const text = `${who} at ${address} still sends to ${brokerGroup}; if it has stored its list of queues, restart it`;
      found.set(text, { name: address, text });
    }
    return [...found.values()];
  }

  async #newest(
    topic: string,
    queues: readonly QueueRange[],
  ): Promise<{ address: string; brokerGroup: string; hasWaited: boolean }[]> {
    const messages = [];
    for (const { brokerGroup, queueId, minOffset, maxOffset } of queues) {
      const { broker } = this.#survey.old.find((one) => one.broker.name === brokerGroup) ?? {};
      if (broker === undefined || minOffset >= maxOffset) continue;
      const fromOffset = Math.max(minOffset, maxOffset - READ_MAX);
      const { records } = await broker
        .read({ topic, queueId }, fromOffset, READ_MAX)
        .catch((error: unknown) => {
          // The queue is unreadable. `finish` still notices that it grows.
          if (isMqError(error) && error.code === 'PRECONDITION_FAILED') return { records: [] };
          throw error;
        });
      for (const record of records) {
        const hasWaited = WAITED_PROPERTIES.some((name) => storedProperty(record, name) !== null);
        messages.push({ address: storedBornHost(record), brokerGroup, hasWaited });
      }
    }
    return messages;
  }

  #all(): Promise<Producer[]> {
    const lists = async (): Promise<Producer[]> => {
      const producers: Producer[] = [];
      for (const { broker } of this.#survey.old) {
        if (WITHOUT_PRODUCER_LIST.test((await runtimeFigures(broker)).version)) continue;
        const response = await broker.call('GET_ALL_PRODUCER_INFO', {});
        const { data = {} } = decodeResponse(broker.name, 'GET_ALL_PRODUCER_INFO', response);
        for (const [group, clients] of Object.entries(data))
          for (const { clientId, remoteIP } of INTERNAL_GROUP.test(group) ? [] : clients)
            producers.push({ clientId, group, address: remoteIP.replace(/^.*\//, '') });
      }
      return producers;
    };
    return (this.#connected ??= lists());
  }
}
