import { Slicer, type CancelTimer, type Clock } from '@raftmq/base';
import { AddressShares, type ShareWatcher } from '../address-shares.js';
import { type ProtoHandlers, type RpcStream } from '../call.js';
import { RpcError } from '../status.js';

/** Service that balancers, Kubernetes and gRPC clients ask. */
export const HEALTH_SERVICE = 'grpc.health.v1.Health';

const servingStatus = { SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } as const;
type ServingStatus = (typeof servingStatus)[keyof typeof servingStatus];

interface Request {
  readonly service: string;
}

interface Response {
  readonly status: ServingStatus;
}

/** An open Watch call. */
interface Watch {
  /** null = an unknown service, whose name may be long and is not kept. */
  readonly service: string | null;
  readonly stream: RpcStream<Request, Response>;
  lastSent: ServingStatus | null;
}

const WATCHES_MAX = 10_000;
const ONE_ADDRESS_SHARE = 0.75;
const SHOWN_NAME_LENGTH_MAX = 255;
/** The polling interval while a Watch call is open. */
const POLL_MS = 500;

interface HealthOptions {
  /** What `/readyz` says. */
  readonly ready: () => boolean;
  /** The service that clients of this server call. */
  readonly serviceName: string;
  readonly clock: Clock;
  readonly onShareReached?: ShareWatcher;
}

/**
 * The gRPC health checks, which agree with the metrics port: the server as a whole, its service and
 * `readyz` report the readiness of `/readyz`; `livez` is serving while the process responds.
 */
export class Health {
  readonly handlers: ProtoHandlers = {
    Check: {
      unary: ({ service }: Request): Response => {
        const status = this.#status(service);
        if (status !== servingStatus.SERVICE_UNKNOWN) return { status };
        const known = [...this.#services.keys()].filter((name) => name !== '').join(', ');
        throw new RpcError(
          'NOT_FOUND',
          `unknown service ${service.slice(0, SHOWN_NAME_LENGTH_MAX)}; known services: ${known}`,
        );
      },
    },
    List: {
      unary: () => ({
        statuses: Object.fromEntries(
          [...this.#services.keys()].map((name) => [name, { status: this.#status(name) }]),
        ),
      }),
    },
    // Served as a bidirectional stream, because a call with a single request has a time limit.
    Watch: { bidi: (stream: RpcStream<Request, Response>, { peer }) => this.#open(stream, peer) },
  };
  readonly #clock: Clock;
  readonly #services: ReadonlyMap<string, () => boolean>;
  readonly #watches = new Set<Watch>();
  readonly #shares: AddressShares;
  #cancelPoll: CancelTimer | null = null;
  #closed = false;

  constructor({ ready, serviceName, clock, onShareReached }: HealthOptions) {
    this.#shares = new AddressShares(WATCHES_MAX * ONE_ADDRESS_SHARE, (address, held) =>
      onShareReached?.('health_watches', address, held, WATCHES_MAX),
    );
    this.#clock = clock;
    this.#services = new Map([
      ['', ready],
      [serviceName, ready],
      ['readyz', ready],
      ['livez', () => true],
    ]);
  }

  /** Sends the current status to all watchers and ends their calls. */
  close(): void {
    this.#closed = true;
    this.#cancelPoll?.();
    for (const watch of this.#watches) {
      this.#sendStatus(watch);
      watch.stream.end();
    }
  }

  #status(service: string | null): ServingStatus {
    const serves = service === null ? undefined : this.#services.get(service);
    if (serves === undefined) return servingStatus.SERVICE_UNKNOWN;
    return serves() ? servingStatus.SERVING : servingStatus.NOT_SERVING;
  }

  #open(stream: RpcStream<Request, Response>, peer: string): void {
    let watch: Watch | null = null;
    stream.listen({
      message: ({ service }) => {
        if (watch !== null) {
          stream.fail(new RpcError('INVALID_ARGUMENT', 'a Watch call takes one request'));
        } else if (this.#watches.size >= WATCHES_MAX || !this.#shares.take(peer, 1)) {
          stream.fail(
            new RpcError(
              'RESOURCE_EXHAUSTED',
              `too many Watch calls; the limit is ${WATCHES_MAX}, and ${WATCHES_MAX * ONE_ADDRESS_SHARE} for one address; use Check`,
            ),
          );
        } else {
          watch = { service: this.#services.has(service) ? service : null, stream, lastSent: null };
          this.#begin(watch);
        }
      },
      closed: () => {
        if (watch === null) return;
        this.#watches.delete(watch);
        this.#shares.free(peer, 1);
      },
    });
  }

  #begin(watch: Watch): void {
    this.#sendStatus(watch);
    if (this.#closed) {
      watch.stream.end();
      return;
    }
    this.#watches.add(watch);
    this.#cancelPoll ??= this.#clock.setTimer(POLL_MS, this.#poll);
  }

  readonly #poll = (): void => {
    const statuses = new Map(
      [null, ...this.#services.keys()].map((name) => [name, this.#status(name)]),
    );
    const sent = new Slicer(this.#clock, 'clients').each(this.#watches, (watch) => {
      if (!this.#closed && watch.lastSent !== statuses.get(watch.service)) this.#sendStatus(watch);
    });
    void sent.then(() => {
      const isWatched = this.#watches.size > 0 && !this.#closed;
      this.#cancelPoll = isWatched ? this.#clock.setTimer(POLL_MS, this.#poll) : null;
    });
  };

  #sendStatus(watch: Watch): void {
    const status = this.#status(watch.service);
    if (status === watch.lastSent) return;
    watch.lastSent = status;
    watch.stream.write({ status });
  }
}
