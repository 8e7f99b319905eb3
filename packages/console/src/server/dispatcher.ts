import { type Readable } from 'node:stream';
import { isMqError, MqError, UserShares, type ShareUser } from '@raftmq/base';
import { Producer, SimpleConsumer } from '@raftmq/client';
import { Type } from '@sinclair/typebox';
import { type FastifyReply, type FastifyRequest } from 'fastify';
import { HttpError } from '../errors.js';
import { toJson } from '../json.js';
import { type AnyRoute, type Context } from '../route.js';
import { type Authenticator, loginRequired, type Admission } from './authenticator.js';
import { checkOrigin } from './browser-guard.js';
import { checkInput } from './input.js';
import { type ConsoleOptions } from './options.js';
import { ResponseCache } from './response-cache.js';
import { BodyReader } from './body-reader.js';

const DRY_RUN = { dryRun: Type.Optional(Type.Boolean()) };
const NEVER_ABORTED = new AbortController().signal;

/** Takes an API request through its checks and to its handler. */
export class Dispatcher {
  readonly cache = new ResponseCache();
  readonly bodies = new BodyReader();
  readonly userShares = new UserShares({
    name: 'console_requests',
    unit: 'requests in flight at the console',
    remedy: 'send fewer requests at once',
    limit: () => this.#options.maxRequests,
    used: () => this.#inFlight.api,
  });
  /** Requests that need no login have their own limit, so that neither kind blocks the other. */
  readonly #inFlight = { api: 0, login: 0 };
  readonly #users = new WeakMap<FastifyRequest, ShareUser>();
  readonly #bodyBytes = new WeakMap<FastifyRequest, number>();
  readonly #options: Required<ConsoleOptions>;
  readonly #authenticator: Authenticator;

  constructor(options: Required<ConsoleOptions>, authenticator: Authenticator) {
    this.#options = options;
    this.#authenticator = authenticator;
  }

  get inFlight(): number {
    return this.#inFlight.api + this.#inFlight.login;
  }

  /** Runs before the body is read, so that only a caller who may use the route can send one. */
  async admit(route: AnyRoute, request: FastifyRequest): Promise<void> {
    checkOrigin(request);
    const admission = await this.#admit(route, request);
    this.#users.set(request, shareUserOf(admission));
    admission.release();
  }

  /** Reads the body of an admitted request. */
  async readBody(request: FastifyRequest, stream: Readable): Promise<string> {
    const user = this.#users.get(request) ?? null;
    const text = await this.bodies.read(stream, request.routeOptions.bodyLimit, user);
    this.#bodyBytes.set(request, Buffer.byteLength(text));
    return text;
  }

  async #admit(route: AnyRoute, request: FastifyRequest): Promise<Admission> {
    const admission = await this.#authenticator.admit(request);
    const { mode, user } = admission.identity;
    if (mode !== 'enforce' || user !== null || route.withoutLogin) return admission;
    admission.release();
    throw loginRequired();
  }

  /** @returns the JSON text of the response */
  async dispatch(route: AnyRoute, request: FastifyRequest, reply: FastifyReply): Promise<string> {
    const admission = await this.#admit(route, request);
    let leave: (() => void) | undefined;
    try {
      leave = this.#enter(route, admission, this.#bodyBytes.get(request) ?? 0);
      return await this.#respond(route, request, reply, admission);
    } catch (error) {
      if (!isMqError(error) || error.code !== 'UNAUTHORIZED') throw error;
      // The cluster has one code for a caller who is unknown and one who lacks a permission.
      const { user } = await admission.caller.identify(0);
      throw user === null ? loginRequired() : new MqError('FORBIDDEN', error.message);
    } finally {
      leave?.();
      admission.release();
    }
  }

  /** Counts a request until the returned function is called. */
  #enter(route: AnyRoute, admission: Admission, bodyBytes: number): () => void {
    const { maxRequests } = this.#options;
    const pool = route.withoutLogin ? 'login' : 'api';
    if (this.#inFlight[pool] >= maxRequests) {
      const reason = `the console is handling ${maxRequests} requests; retry later`;
      throw new MqError('TOO_MANY_REQUESTS', reason);
    }
    const name = pool === 'api' ? shareUserOf(admission) : null;
    const add = (amount: number): void => {
      this.#inFlight[pool] += amount;
      this.userShares.add(name, amount);
      this.bodies.add(name, amount * bodyBytes);
    };
    this.userShares.check(name);
    add(1);
    return () => add(-1);
  }

  async #respond(
    route: AnyRoute,
    request: FastifyRequest,
    reply: FastifyReply,
    admission: Admission,
  ): Promise<string> {
    const { caller } = admission;
    const declared = { ...route.query, ...(route.preview && DRY_RUN) };
    const given: { dryRun?: boolean } = checkInput('query parameter', declared, request.query);
    const { dryRun = false, ...query } = given;
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    const changes = !isRead && !dryRun && route.readOnly !== true;
    if (changes && this.#options.readOnly)
      throw new HttpError(403, 'READ_ONLY', 'this console was started with --read-only');
    const isShared = isRead && route.cacheMs !== undefined;
    const clients: { close(): Promise<void> }[] = [];
    const started = async <T extends Producer | SimpleConsumer>(client: T): Promise<T> => {
      clients.push(client);
      await client.start();
      return client;
    };
    const context: Context = {
      params: checkInput('path parameter', route.params ?? {}, request.params),
      query,
      body: checkInput('field', route.body ?? {}, request.body ?? {}),
      admin: caller.admin,
      lists: caller.lists,
      user: admission.identity.user?.name ?? null,
      history: (subject) => this.#authenticator.sampler.read(caller, admission.identity, subject),
      session: this.#authenticator.sessionOf(request, reply, admission),
      signal: isShared ? NEVER_ABORTED : disconnectSignal(reply),
      // These clients last for one request. Otherwise they would be sent transaction checks, and
      // count as members of a consumer group.
      producer: async () => {
        const checker = { check: () => 'unknown' as const };
        return started(new Producer({ ...(await caller.clientOptions()), checker }));
      },
      consumer: async (options) =>
        started(new SimpleConsumer({ ...(await caller.clientOptions()), ...options })),
    };
    const handler = (dryRun ? route.preview : route.handle) as (
      context: Context,
    ) => Promise<unknown>;
    const load = async (): Promise<string> => toJson((await handler(context)) ?? {});
    try {
      if (!isShared) return await load();
      return await this.cache.get(`${caller.key} ${request.url}`, route.cacheMs, load);
    } finally {
      for (const client of clients) client.close().catch(() => undefined);
      if (changes) {
        this.cache.clear();
        this.#authenticator.callers.forgetLists();
        this.#logChange(request, context.user);
      }
    }
  }

  /** The cluster's audit log has the address of the console. This line has the caller's. */
  #logChange({ method, url, ip }: FastifyRequest, user: string | null): void {
    this.#options.logger.info({ user, address: ip, method, url }, 'change requested');
  }
}

function shareUserOf({ identity: { mode, user } }: Admission): ShareUser {
  return mode === 'enforce' && user?.type === 'Normal' ? user.name : null;
}

function disconnectSignal({ raw }: FastifyReply): AbortSignal {
  const controller = new AbortController();
  if (raw.destroyed) controller.abort();
  raw.once('close', () => raw.writableEnded || controller.abort());
  return controller.signal;
}
