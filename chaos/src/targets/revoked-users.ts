/*
 * The users whose access a secured run revokes, and the requests with which they try to return.
 *
 * A request is a violation if it starts after the revocation has returned, and succeeds although
 * the broker that executes it has confirmed the revocation.
 */
import { createHmac, randomBytes, randomInt } from 'node:crypto';
import { isMqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { remotingRequest, responseCode, statusCode } from '@raftmq/protocol';
import { RemotingClient, RpcChannel, type FrameContent } from '@raftmq/rpc';
import { type Login } from '../clients/sdk.js';

const TIMEOUT_MS = 3_000;
const TOPIC = 'chaos-revoked';
const EVERYTHING = [{ resource: '*', actions: ['All'] }] as const;
const DATE = '20260101T000000Z';

const secret = (): string => randomBytes(16).toString('hex');

type Access = AdminClient['access'];

const REVOCATIONS = {
  deletion: (access: Access, name: string) => access.deleteUser(name),
  'password change': (access: Access, name: string) =>
    access.updateUser(name, { password: secret() }),
  disabling: (access: Access, name: string) => access.updateUser(name, { enabled: false }),
  'loss of permissions': (access: Access, name: string) => access.revoke(name, EVERYTHING),
};
export type RevocationKind = keyof typeof REVOCATIONS;
export const REVOCATION_KINDS = Object.keys(REVOCATIONS) as RevocationKind[];

/** A broker that the users call. */
export interface Entry {
  readonly name: string;
  readonly address: string;
  readonly brokerGroup: string;
  readonly nodeId: number;
}

/** A user that is about to lose its access, or has lost it. */
export interface Victim {
  readonly kind: RevocationKind;
  readonly login: Login;
  /** The requests that succeeded before the revocation. */
  readonly served: Set<string>;
  /** Of the revocation: they name the brokers that may not have it. null if these are unknown. */
  warnings: readonly string[] | null;
}

interface Attempt {
  readonly what: string;
  readonly isServed: boolean;
  /** The warnings that excuse it contain one of these texts. */
  readonly excuses: readonly string[];
}

export class RevokedUsers {
  readonly #admin: AdminClient;
  readonly #tls: Login['tls'];
  readonly #brokerGroup: string;
  readonly #entries: () => readonly Entry[];
  /** The users that every broker has refused. */
  readonly #refused: Victim[] = [];
  /** The user that the victims try to create. */
  readonly #intruder = { username: 'intruder', password: secret() };
  #count = 0;

  /** @param brokerGroup stores the messages that the users send */
  constructor(
    admin: AdminClient,
    tls: Login['tls'],
    brokerGroup: string,
    entries: () => readonly Entry[],
  ) {
    this.#admin = admin;
    this.#tls = tls;
    this.#brokerGroup = brokerGroup;
    this.#entries = entries;
  }

  /** Creates a user who may do everything. */
  async create(kind: RevocationKind): Promise<Victim> {
    const name = `revoked-${++this.#count}`;
    const password = secret();
    const type = kind === 'loss of permissions' ? 'Normal' : 'Super';
    await this.#admin.access.createUser({ name, password, type, acl: EVERYTHING });
    const login = this.#login({ accessKey: name, secretKey: password });
    return { kind, login, served: new Set(), warnings: null };
  }

  /** @throws Error until each request has succeeded once; otherwise a later refusal would prove nothing */
  async checkServed({ login, served }: Victim): Promise<void> {
    await this.#admin.topics.createOrUpdate(
      { name: TOPIC, type: 'NORMAL', queues: 1, permission: 6 },
      { brokerGroup: this.#brokerGroup },
    );
    const attempts = await this.#attempts(login);
    for (const { what, isServed } of attempts) if (isServed) served.add(what);
    const failed = attempts.find(({ what }) => !served.has(what));
    if (failed !== undefined) throw new Error(`no success: ${failed.what}`);
  }

  /** May be repeated after a failure. */
  async revoke(victim: Victim): Promise<void> {
    const { kind, login } = victim;
    try {
      const { access } = this.#admin;
      victim.warnings = (await REVOCATIONS[kind](access, login.credentials!.accessKey)).warnings;
    } catch (error) {
      // An earlier attempt has succeeded, and its response was lost.
      if (!isMqError(error) || error.code !== 'NOT_FOUND') throw error;
    }
  }

  /** Sends each request to each broker, and describes the violations. */
  async violations({ kind, login, warnings }: Victim): Promise<readonly string[]> {
    const isExcused = (text: string): boolean => warnings?.join().includes(text) ?? true;
    return (await this.#attempts(login))
      .filter(({ isServed, excuses }) => isServed && !excuses.some(isExcused))
      .map(({ what }) => `${what} for ${login.credentials!.accessKey} after its ${kind}`);
  }

  /** @throws Error while any broker serves the user. After that, none may ever do so again. */
  async checkRefused(victim: Victim): Promise<void> {
    for (const { name, address } of this.#entries()) {
      const code = await invoke(victim.login, address, remotingRequest('GET_BROKER_CONFIG'));
      if (code !== responseCode.NO_PERMISSION) throw new Error(`${name} responds with ${code}`);
    }
    this.#refused.push(victim);
  }

  /** Tries a read at each broker, anonymously and as one earlier victim. */
  async tryAgain(): Promise<readonly string[]> {
    const victim = this.#refused[randomInt(this.#refused.length)]!;
    const callers = [
      ['a client without credentials', this.#login(null)],
      [`${victim.login.credentials!.accessKey} after its ${victim.kind}`, victim.login],
    ] as const;
    const served = callers.flatMap(([caller, login]) =>
      this.#entries().map(async (entry) => {
        const { what, isServed } = await read(login, entry);
        return isServed ? [`${what} for ${caller}`] : [];
      }),
    );
    return (await Promise.all(served)).flat();
  }

  #login(credentials: NonNullable<Login['credentials']> | null): Login {
    return { credentials, tls: this.#tls ?? null };
  }

  #attempts(login: Login): Promise<Attempt[]> {
    const { username } = this.#intruder;
    const creation = remotingRequest('AUTH_CREATE_USER', { username }, this.#intruder);
    return Promise.all(
      this.#entries().flatMap((entry) => [
        read(login, entry),
        invoke(login, entry.address, creation).then((code) => ({
          what: `${entry.brokerGroup} created a user through ${entry.name}`,
          isServed: code === responseCode.SUCCESS,
          excuses: [silent(entry.brokerGroup)],
        })),
        send(login, entry.address).then((code) => ({
          what: `${this.#brokerGroup} stored a message through ${entry.name}`,
          isServed: code === statusCode.OK,
          excuses: [silent(this.#brokerGroup)],
        })),
      ]),
    );
  }
}

function silent(brokerGroup: string): string {
  return `broker group ${brokerGroup} `;
}

/** A request that the called broker executes itself. */
async function read(login: Login, { name, address, brokerGroup, nodeId }: Entry): Promise<Attempt> {
  const code = await invoke(login, address, remotingRequest('GET_BROKER_CONFIG'));
  return {
    what: `${name} listed its settings`,
    isServed: code === responseCode.SUCCESS,
    excuses: [silent(brokerGroup), `replica ${nodeId} of ${brokerGroup} `],
  };
}

/** @returns the response code; null without a response */
function invoke(login: Login, address: string, request: FrameContent): Promise<number | null> {
  const client = new RemotingClient(login);
  return client
    .invoke(address, request, TIMEOUT_MS)
    .then(
      ({ code }) => code,
      () => null,
    )
    .finally(() => client.close());
}

/** Sends to exactly this broker, which a producer would not. @returns the status code, or null */
function send({ credentials, tls }: Login, address: string): Promise<number | null> {
  const { accessKey, secretKey } = credentials!;
  const signature = createHmac('sha1', secretKey).update(DATE).digest('hex');
  const headers = {
    'x-mq-client-id': accessKey,
    'x-mq-date-time': DATE,
    authorization: `MQv2-HMAC-SHA1 Credential=${accessKey}, SignedHeaders=x-mq-date-time, Signature=${signature}`,
  };
  const systemProperties = { messageId: `01${secret()}` };
  const messages = [{ topic: { name: TOPIC }, systemProperties, body: Buffer.from(accessKey) }];
  const channel = new RpcChannel({ address, tls: tls ?? null });
  return channel
    .service('apache.rocketmq.v2.MessagingService')
    .unary<{ status: { code: number } }>(
      'SendMessage',
      { messages },
      { deadlineMs: Date.now() + TIMEOUT_MS, headers },
    )
    .then(
      ({ status }) => status.code,
      () => null,
    )
    .finally(() => channel.close());
}
