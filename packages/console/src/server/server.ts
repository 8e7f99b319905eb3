/*
 * The HTTP server of the console: the API, the pages, `/healthz` and `/metrics`.
 *
 * An API request passes the checks of its host name and origin, authentication, read-only mode and
 * input validation, in this order. The server has no credentials of its own, keeps nothing on disk,
 * and connects only to the cluster. Every table in this folder has a limit.
 */
import { readFileSync } from 'node:fs';
import { type Server as HttpsServer } from 'node:https';
import { type AddressInfo } from 'node:net';
import {
  BACKLOG,
  createHttpServer,
  errorText,
  formatHostPort,
  MqError,
  PortLimits,
  silentLogger,
  requireUnusedPort,
} from '@raftmq/base';
import { fastify, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import { routes } from '../api/index.js';
import { HttpError, responseFor } from '../errors.js';
import { type AnyRoute } from '../route.js';
import { SAMPLE_INTERVAL_MS } from '../sampler.js';
import { Authenticator, loopbackOnly } from './authenticator.js';
import { checkHost, isLoopback, SECURITY_HEADERS } from './browser-guard.js';
import { Dispatcher } from './dispatcher.js';
import { ConsoleMetrics } from './metrics.js';
import { type ConsoleOptions } from './options.js';
import { Pages } from './pages.js';

const MAX_BODY_BYTES = 6 * 1024 * 1024;
const MAX_LOGIN_BODY_BYTES = 8 * 1024;
const MAX_REQUESTS = 128;
const MAX_CONNECTIONS = 1_024;
const REQUEST_TIMEOUT_MS = 30_000;
/** Longer than the idle timeout of common proxies, so that the proxy closes first. */
const KEEP_ALIVE_MS = 72_000;
const CLIENT_TIMEOUT_MS = 90_000;
const CLEANUP_INTERVAL_MS = 60_000;

/** A console that is listening. */
export interface RunningConsole {
  /** The address of the start page, without a final slash. */
  readonly url: string;
  stop(): Promise<void>;
}

/**
 * Starts a console. The cluster does not need to be running yet.
 * @throws MqError `CONFIG_INVALID` if an option is invalid, the port is in use, or other machines
 * could reach a cluster without authentication through the console
 */
export async function startConsole(given: ConsoleOptions): Promise<RunningConsole> {
  const options = withDefaults(given);
  const { host, https, logger } = options;
  const limits = new PortLimits({
    connectionsMax: options.maxConnections,
    timeoutMs: CLIENT_TIMEOUT_MS,
  });
  const app = createApp(options, limits);
  const authenticator = new Authenticator(options);
  addRoutes(app, options, authenticator, limits);
  const cleanupTimer = setInterval(() => {
    authenticator.sessions.sweep();
    authenticator.callers.sweep();
    try {
      if (https !== null) (app.server as HttpsServer).setSecureContext(readCertificate(https));
    } catch (error) {
      logger.error({ error: errorText(error) }, 'cannot reload the certificate');
    }
  }, CLEANUP_INTERVAL_MS);
  const stop = async (): Promise<void> => {
    clearInterval(cleanupTimer);
    authenticator.sampler.stop();
    limits.closeAll();
    await app.close();
    authenticator.callers.close();
  };
  try {
    if (!isLoopback(host) && !options.allowAnonymous) {
      // If the cluster is down now, each request is checked later.
      const identity = await authenticator.callers.anonymous.identify().catch(() => null);
      if (identity !== null && identity.mode !== 'enforce') throw new Error(loopbackOnly(identity));
    }
    await requireUnusedPort({ host, port: options.port });
    await app.listen({ host, port: options.port, backlog: BACKLOG });
  } catch (error) {
    await stop();
    const address = formatHostPort(host, options.port);
    throw new MqError('CONFIG_INVALID', `cannot serve on ${address}: ${errorText(error)}`);
  }
  authenticator.sampler.start(options.sampleIntervalMs);
  const { port } = app.server.address() as AddressInfo;
  const address = formatHostPort(['0.0.0.0', '::'].includes(host) ? '127.0.0.1' : host, port);
  return { url: `${https === null ? 'http' : 'https'}://${address}${options.pathPrefix}`, stop };
}

function withDefaults(options: ConsoleOptions): Required<ConsoleOptions> {
  const pathPrefix = (options.pathPrefix ?? '').replace(/\/$/, '');
  if (!/^(\/\w[\w.-]*)*$/.test(pathPrefix))
    throw new MqError('CONFIG_INVALID', `the path prefix is "${pathPrefix}"; write it like /mq`);
  return {
    host: '127.0.0.1',
    trustedProxies: [],
    allowAnonymous: false,
    readOnly: false,
    https: null,
    pagesDirectory: '',
    sampleIntervalMs: SAMPLE_INTERVAL_MS,
    maxRequests: MAX_REQUESTS,
    maxConnections: MAX_CONNECTIONS,
    logger: silentLogger,
    ...options,
    pathPrefix,
    allowedHosts: (options.allowedHosts ?? []).map((name) =>
      name.toLowerCase().replace(/:\d+$/, ''),
    ),
  };
}

function readCertificate(files: NonNullable<ConsoleOptions['https']>): object {
  return { cert: readFileSync(files.certificateFile), key: readFileSync(files.keyFile) };
}

function createApp(options: Required<ConsoleOptions>, limits: PortLimits): FastifyInstance {
  const { https, trustedProxies, logger } = options;
  const fail = (error: unknown, request: FastifyRequest, reply: FastifyReply): void => {
    let response = responseFor(fromFastify(error));
    if (response === null) {
      const stack = (error as Error).stack;
      if (!reply.raw.destroyed) logger.error({ url: request.url, stack }, 'request failed');
      response = responseFor(new HttpError(500, 'INTERNAL_ERROR', "see the console's log"))!;
    }
    // A browser would respond to this header with a dialog of its own.
    if (response.status === 401 && !request.headers['user-agent']?.startsWith('Mozilla/'))
      void reply.header('www-authenticate', 'Basic realm="RaftMQ", charset="UTF-8"');
    void reply.headers(SECURITY_HEADERS).code(response.status).type('application/json');
    void reply.send(`${JSON.stringify(response.body)}\n`);
  };
  let app: FastifyInstance;
  try {
    app = fastify({
      serverFactory: (handle) => {
        const server = createHttpServer({
          limits,
          handle,
          requestTimeoutMs: REQUEST_TIMEOUT_MS,
          https: https === null ? undefined : readCertificate(https),
        });
        server.keepAliveTimeout = KEEP_ALIVE_MS;
        return server;
      },
      trustProxy: trustedProxies.length === 0 ? false : [...trustedProxies],
      bodyLimit: MAX_BODY_BYTES,
      forceCloseConnections: true,
      routerOptions: { maxParamLength: 2_048 },
      frameworkErrors: fail,
    });
  } catch (error) {
    const what = 'the certificate or a trusted proxy is invalid';
    throw new MqError('CONFIG_INVALID', `${what}: ${errorText(error)}`);
  }
  app.setErrorHandler(fail);
  return app;
}

function acceptJson(app: FastifyInstance, dispatcher: Dispatcher): void {
  // A form on another site can send text/plain, but not JSON.
  app.removeAllContentTypeParsers();
  const parseJson = app.getDefaultJsonParser('error', 'ignore');
  app.addContentTypeParser('application/json', (request, stream, done) => {
    dispatcher.readBody(request, stream).then(
      (text) => (text === '' ? done(null, {}) : void parseJson(request, text, done)),
      (error: Error) => done(error),
    );
  });
}

function addRoutes(
  app: FastifyInstance,
  options: Required<ConsoleOptions>,
  authenticator: Authenticator,
  limits: PortLimits,
): void {
  const { pathPrefix } = options;
  const dispatcher = new Dispatcher(options, authenticator);
  acceptJson(app, dispatcher);
  const pages = new Pages(options.pagesDirectory, pathPrefix);
  const metrics = new ConsoleMetrics(authenticator, dispatcher, limits);
  const healthPaths = new Set(['/healthz', `${pathPrefix}/healthz`]);
  app.addHook('onRequest', async (request, reply) => {
    void reply.headers(SECURITY_HEADERS);
    if (!healthPaths.has(request.url)) checkHost(request, options.allowedHosts);
  });
  app.addHook('onResponse', async (_, reply) => metrics.count(reply.statusCode));
  for (const path of healthPaths) app.get(path, async () => 'ok\n');
  app.get('/metrics', async (_, reply) =>
    reply.type(metrics.contentType).send(await metrics.scrapes.bodyFor(reply.raw)),
  );
  for (const [key, route] of Object.entries<AnyRoute>(routes)) {
    const [method, path] = key.split(' ') as [string, string];
    app.route({
      method,
      url: `${pathPrefix}/api/v1${path}`,
      bodyLimit: route.withoutLogin
        ? MAX_LOGIN_BODY_BYTES
        : (route.maxRequestBytes ?? MAX_BODY_BYTES),
      onRequest: (request) => dispatcher.admit(route, request),
      handler: async (request, reply) => {
        const text = await limits.work(request.socket, () =>
          dispatcher.dispatch(route, request, reply),
        );
        return reply.type('application/json').send(`${text}\n`);
      },
    });
  }
  // Here instead of in a handler, so that the body of such a request is never read.
  app.addHook('onRequest', async (request) => {
    const { method, url } = request;
    if (!request.is404 && !url.startsWith(`${pathPrefix}/api/`)) return;
    if (!request.is404 && request.routeOptions.url !== `${pathPrefix}/*`) return;
    const where = `the API is below ${pathPrefix}/api/v1`;
    throw new HttpError(404, 'NOT_FOUND', `no route ${method} ${url.split('?')[0]}; ${where}`);
  });
  app.get<{ Params: { '*': string } }>(`${pathPrefix}/*`, (request, reply) =>
    pages.serve(request.params['*'], request, reply),
  );
  if (pathPrefix === '') return;
  for (const path of ['/', pathPrefix])
    app.get(path, (_, reply) => reply.redirect(`${pathPrefix}/`));
}

/** Gives Fastify's own refusals the shape of the API's errors. */
function fromFastify(error: unknown): unknown {
  const { statusCode } = error as { statusCode?: number };
  if (statusCode === undefined || statusCode >= 500) return error;
  if (statusCode === 413) return new HttpError(413, 'PAYLOAD_TOO_LARGE', errorText(error));
  if (statusCode !== 415) return new HttpError(statusCode, 'BAD_REQUEST', errorText(error));
  const advice = 'set "Content-Type: application/json"; with curl, use --json instead of -d';
  return new HttpError(415, 'UNSUPPORTED_MEDIA_TYPE', `the body must be JSON: ${advice}`);
}
