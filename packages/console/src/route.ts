/*
 * How a route of the HTTP API is declared, and what its handler gets.
 *
 * A declaration is the only definition of its route: the server validates input with it, the web
 * app takes its types from it, and the reference page is generated from it. A handler reaches the
 * cluster only through clients that sign as the caller, so the brokers authorize and audit it.
 */
import {
  type AdminClient,
  type Producer,
  type SimpleConsumer,
  type SimpleConsumerOptions,
} from '@raftmq/client';
import {
  type SchemaOptions,
  type Static,
  type TObject,
  type TProperties,
  type TUnsafe,
  Type,
} from '@sinclair/typebox';
import { type HistoryPoint, type Subject } from './history.js';
import { type Json } from './json.js';
import { type Session } from './session.js';
import { type SharedLists } from './shared-lists.js';

/** The input of a handler. */
export interface Context<Params = unknown, Query = unknown, Body = unknown> {
  /** The `:name` parts of the path. */
  readonly params: Params;
  readonly query: Query;
  readonly body: Body;
  /** Acts as the caller. It is shared between requests: do not close it. */
  readonly admin: AdminClient;
  /** The caller's lists of topics and consumer groups, shared between requests. */
  readonly lists: SharedLists;
  /** Starts a producer that acts as the caller. It is closed after the request. */
  readonly producer: () => Promise<Producer>;
  /** Starts a consumer that acts as the caller. It is closed after the request. */
  readonly consumer: (
    options: Pick<SimpleConsumerOptions, 'group' | 'subscriptions' | 'liteTopics'>,
  ) => Promise<SimpleConsumer>;
  /** Returns the sampled rates and lag of a subject that the caller may see. */
  readonly history: (subject: Subject) => Promise<HistoryPoint[]>;
  readonly session: Session;
  /** The name of the caller, or null without a login. */
  readonly user: string | null;
  /** Aborted when the caller disconnects. */
  readonly signal: AbortSignal;
}

type Values<P extends TProperties> = Static<TObject<P>>;
type None = Record<never, never>;

/** The declaration of a route. Input that it does not declare is rejected. */
export interface Route<
  P extends TProperties,
  Q extends TProperties,
  B extends TProperties,
  Response,
  Preview,
> {
  /** One sentence for the reference page. */
  readonly summary: string;
  readonly description?: string;
  readonly params?: P;
  readonly query?: Q;
  readonly body?: B;
  /** A request body for the reference page. */
  readonly example?: NoInfer<Values<B>>;
  /** For a GET that pages poll: a user's equal requests share one response for this long. */
  readonly cacheMs?: number;
  /** For a POST that changes nothing, so that read-only mode allows it. */
  readonly readOnly?: true;
  /** For the routes of the login itself. */
  readonly withoutLogin?: true;
  /** Replaces the default limit on the size of the request body. */
  readonly maxRequestBytes?: number;
  /** Runs instead of `handle` with `?dryRun=true`. It must change nothing. */
  readonly preview?: (context: Context<Values<P>, Values<Q>, Values<B>>) => Promise<Preview>;
  readonly handle: (context: Context<Values<P>, Values<Q>, Values<B>>) => Promise<Response>;
}

/** A route whose types are erased. */
export interface AnyRoute extends Omit<
  Route<TProperties, TProperties, TProperties, unknown, unknown>,
  'example' | 'handle' | 'preview'
> {
  readonly example?: unknown;
  /** The section of the reference page. */
  readonly area?: string;
  readonly preview?: (context: never) => Promise<unknown>;
  readonly handle: (context: never) => Promise<unknown>;
}

/** Declares a route, and infers the types of its handler. */
export function route<
  Response,
  P extends TProperties = None,
  Q extends TProperties = None,
  B extends TProperties = None,
  Preview = never,
>(declaration: Route<P, Q, B, Response, Preview>): NoInfer<Route<P, Q, B, Response, Preview>> {
  return declaration;
}

/** `METHOD /path`, with the path below `/api/v1`. */
type RouteKey = `${'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'} /${string}`;

/** Groups routes under a heading of the reference page. */
export function area<T extends Record<RouteKey, AnyRoute>>(title: string, routes: T): T {
  const entries = Object.entries<AnyRoute>(routes as Record<string, AnyRoute>);
  return Object.fromEntries(
    entries.map(([key, one]) => [key, { ...one, area: title }]),
  ) as unknown as T;
}

/** The schema of a string that is one of `words`. */
export function oneOf<const T extends string>(
  words: readonly T[],
  options: SchemaOptions = {},
): TUnsafe<T> {
  const literals = words.map((word) => Type.Literal(word));
  return Type.Unsafe<T>(Type.Union(literals, { ...options, enum: words }));
}

/** The types of a route as an HTTP client sees them. */
export type Wire<R> =
  R extends Route<infer P, infer Q, infer B, infer Response, infer Preview>
    ? {
        readonly params: Values<P>;
        readonly query: Values<Q>;
        readonly body: Values<B>;
        readonly response: [Response] extends [void] ? None : Json<Response>;
        /** The response with `?dryRun=true`; `never` if the route has no dry run. */
        readonly preview: Json<Preview>;
      }
    : never;
