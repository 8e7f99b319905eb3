/* The cluster and the applications, as the events see them. */
import { setTimeout as pause } from 'node:timers/promises';
import { FLOATING_ADDRESS, Installation } from '../network/installation.js';
import { Machine, addHostName } from '../network/machines.js';
import { Application, type Service } from './application.js';
import { type Client } from './client.js';
import { type Span } from './ledger.js';

export const USER = 'application';
const PASSWORD = 'first-password';
/** The second floating address. */
const BROKER_B_ADDRESS = '10.0.0.201';
const BROKERS_NAME = 'brokers';
/** The only settings that differ from those of `raftmq init`. */
const BROKER_VARIABLES = {
  RAFTMQ_AUTO_CREATE_TOPIC: 'true',
  RAFTMQ_DEFAULT_MESSAGE_REQUEST_MODE: 'POP',
};
/** The clients work when they have finished the messages whose age is between these. */
const STEADY_AGE_MS = { min: 2_000, max: 10_000 };
const POLL_MS = 1_000;
/** All clients share the processors, so they do not start at the same moment. */
const START_INTERVAL_MS = 2_000;

export class Stage {
  readonly site: Installation;
  /** The machine of all applications. */
  readonly clients = new Machine('clients');
  readonly applications: Application[] = [];
  readonly #directory: string;
  readonly #sends = new AbortController();

  /**
   * @param launcher the `raftmq` command of the build to install
   * @param directory for the logs, and the files of the applications
   * @param hasWitnesses two replicas and a witness, instead of three replicas
   */
  constructor(launcher: string, directory: string, hasWitnesses: boolean) {
    this.#directory = directory;
    this.site = new Installation(
      'host',
      ['--floating-address', `${FLOATING_ADDRESS}/24`],
      launcher,
      hasWitnesses,
    );
  }

  /** Starts two broker groups, and an application for each client. */
  async open(clients: readonly Client[]): Promise<void> {
    const { site } = this;
    await site.addBrokerGroup('broker-b', 3, '--floating-address', `${BROKER_B_ADDRESS}/24`);
    await this.repair();
    await site.run('cluster', 'join', 'broker-b');
    await site.admin.access.createUser({
      name: USER,
      password: PASSWORD,
      acl: [
        { resource: 'Topic:*', actions: ['Pub', 'Sub'] },
        { resource: 'Group:*', actions: ['Sub'] },
      ],
    });
    const addresses = [FLOATING_ADDRESS, BROKER_B_ADDRESS];
    for (const address of addresses) addHostName(BROKERS_NAME, address);
    const variables = {
      ...site.clientVariables,
      ACCESS_KEY: USER,
      SECRET_KEY: PASSWORD,
      ENDPOINTS: addresses.map((address) => `${address}:8081`).join(';'),
      ENDPOINTS_NAME: `${BROKERS_NAME}:8081`,
    };
    for (const client of clients)
      this.applications.push(
        new Application(client, this.clients, `${this.#directory}/${client.name}`, variables),
      );
    const service = ({ kinds, modes }: Client): Service => ({
      name: 'main',
      label: '',
      kinds,
      modes,
    });
    await this.create(service);
    await this.start(service, this.#sends.signal);
  }

  /** Creates the topics and consumer groups of a service in each application. */
  async create(serviceOf: (client: Client) => Service): Promise<void> {
    for (const one of this.applications) await one.create(serviceOf(one.client), this.site.admin);
  }

  /** Starts a service in each application. @param signal ends its sends */
  async start(serviceOf: (client: Client) => Service, signal: AbortSignal): Promise<void> {
    for (const one of this.applications) {
      one.start(serviceOf(one.client), signal);
      await pause(START_INTERVAL_MS);
    }
  }

  /** Starts the servers that do not run, and waits until all are ready. */
  boot(): Promise<void> {
    for (const { machine } of this.site.hosts)
      machine.logTo(`${this.#directory}/${machine.name}.log`);
    return this.site.boot(BROKER_VARIABLES);
  }

  /** Like {@link boot}, and makes the holder of each floating address the leader. */
  async repair(): Promise<void> {
    await this.boot();
    for (const name of new Set(this.site.hosts.map(({ brokerGroup }) => brokerGroup)))
      await this.site.leader(name);
  }

  /**
   * Waits until all clients work. Single earlier messages may still be missing.
   * @returns the producers and consumers that still lag after `timeoutMs`
   */
  async settle(timeoutMs: number): Promise<string[]> {
    for (const endMs = Date.now() + timeoutMs; ;) {
      await pause(POLL_MS);
      const nowMs = Date.now();
      const late = this.#unfinished({
        fromMs: nowMs - STEADY_AGE_MS.max,
        toMs: nowMs - STEADY_AGE_MS.min,
      });
      if (late.length === 0 || Date.now() > endMs) return late;
    }
  }

  /** Ends all sends, and waits until every message is received, or `timeoutMs` has passed. */
  async finish(fromMs: number, timeoutMs: number): Promise<void> {
    this.#sends.abort();
    const endMs = Date.now() + timeoutMs;
    while (this.#unfinished({ fromMs, toMs: Infinity }).length > 0 && Date.now() < endMs)
      await pause(POLL_MS);
  }

  /** Tells the ledgers on which broker groups the messages since `fromMs` are stored. */
  async locate(fromMs: number): Promise<void> {
    for (const { topics, ledger } of this.applications)
      for (const topic of topics.keys()) {
        let page = { cursor: undefined as string | undefined, remaining: 1 };
        while (page.remaining > 0) {
          const options = { topic, fromMs, cursor: page.cursor, order: 'oldest' } as const;
          const { messages, missing, ...next } = await this.site.admin.messages.scan(options);
          if (missing.length > 0)
            throw new Error(`cannot scan ${topic}: ${JSON.stringify(missing)}`);
          for (const { body, brokerGroup } of messages) ledger.locate(String(body), brokerGroup);
          page = next;
        }
      }
  }

  #unfinished(span: Span): string[] {
    return this.applications.flatMap(({ client, ledger }) =>
      ledger.unfinished(span).map((role) => `${client.name} ${role}`),
    );
  }
}

/** A service with a new producer and a new consumer of each kind, for normal and ordered messages. */
export const newcomers =
  (name: string) =>
  ({ modes }: Client): Service => ({
    name,
    label: 'new ',
    kinds: ['normal', 'ordered'],
    modes: [...new Set(modes)],
  });
