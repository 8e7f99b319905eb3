/* Typed calls of the console's HTTP API. The types come from the server's route table. */
import { useQuery, type UseQueryResult } from '@tanstack/react-query';
import type { Api, ApiError } from '../../../src/api/index.js';
import { common } from './texts.js';

type Route = keyof Api;
export type Response<R extends Route> = Api[R]['response'];
export type Preview<R extends Route> = Api[R]['preview'];

/** Lets a caller pass `undefined` for an optional field. */
type Loose<T> = { [K in keyof T]: object extends Pick<T, K> ? T[K] | undefined : T[K] };

interface Input<R extends Route> {
  readonly params?: Api[R]['params'];
  /** Empty strings are left out, like undefined values. */
  readonly query?: Loose<Api[R]['query']>;
  readonly body?: Loose<Api[R]['body']>;
}

/** A failed request. The status is 0 if the console did not respond. */
export class RequestError extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, message: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

const REFRESH_MS = 2_000;

async function request(
  route: string,
  { params, query, body }: { params?: unknown; query?: unknown; body?: unknown },
  signal: AbortSignal | null = null,
): Promise<unknown> {
  const [method, pattern] = route.split(' ') as [string, string];
  const path = pattern.replace(/:(\w+)/g, (_, name: string) =>
    encodeURIComponent((params as Record<string, string>)[name]!),
  );
  const url = new URL(`api/v1${path}`, document.baseURI);
  for (const [name, values] of Object.entries((query ?? {}) as Record<string, string | undefined>))
    for (const value of [values].flat())
      if (value !== undefined && value !== '') url.searchParams.append(name, value);
  const response = await fetch(url, {
    method,
    signal,
    ...(body !== undefined && {
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify(body),
    }),
  }).catch(() => {
    throw new RequestError(0, 'UNREACHABLE', common('unreachable'));
  });
  if (response.ok) return response.json();
  // The error page of a reverse proxy is not JSON.
  const { error } = (await response.json().catch(() => ({}))) as Partial<ApiError>;
  if (error === undefined) throw new RequestError(0, 'UNREACHABLE', common('unreachable'));
  throw new RequestError(response.status, error.code, error.message);
}

/** Calls a route once. */
export function call<R extends Route>(route: R, input: Input<R> = {}): Promise<Response<R>> {
  return request(route, input) as Promise<Response<R>>;
}

/** Calls a route as a dry run. */
export function preview<R extends Route>(route: R, input: Input<R> = {}): Promise<Preview<R>> {
  const query = { ...input.query, dryRun: true };
  return request(route, { ...input, query }) as Promise<Preview<R>>;
}

/** Reads a route, and keeps the result up to date while the page is visible. */
export function useApi<R extends Route>(
  route: R,
  input: Input<R> = {},
  {
    refreshMs = REFRESH_MS,
    enabled = true,
  }: { refreshMs?: number | false; enabled?: boolean } = {},
): UseQueryResult<Response<R>> {
  const resource = JSON.stringify([route, input.params]);
  const query = useQuery<unknown>({
    queryKey: [resource, input.query, input.body],
    queryFn: ({ signal }) => request(route, input, signal),
    enabled,
    // Polling a forbidden route would fill the audit log with refusals.
    refetchInterval: ({ state }) => (statusOf(state.error) === 403 ? false : refreshMs),
    refetchOnWindowFocus: refreshMs !== false,
    // A table keeps its rows while another page or order loads, but never those of another topic.
    placeholderData: (data: unknown, previous?: { queryKey: readonly unknown[] }) =>
      enabled && previous?.queryKey[0] === resource ? data : undefined,
  });
  return query as UseQueryResult<Response<R>>;
}

export const statusOf = (error: unknown): number | null =>
  error instanceof RequestError ? error.status : null;
