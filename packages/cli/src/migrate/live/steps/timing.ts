/* How long clients take to follow a change, given the interval of their route queries. */

/** After this time, every client has queried its route once more. */
export function staleRouteMs(routeIntervalMs: number): number {
  return Math.ceil((routeIntervalMs * 7) / 6);
}

/** After this time, every consumer has also rebalanced. */
export function rebalancedMs(routeIntervalMs: number): number {
  return 2 * routeIntervalMs;
}

/** After this time, the brokers end a pause of the sends by themselves. */
export function pauseMsMax(routeIntervalMs: number): number {
  return 2 * staleRouteMs(routeIntervalMs) + 5_000;
}
