/* The dimensions of the guarantee matrix, its cells, and the requests that a broker refuses. */
import { PROTOCOLS } from '../../harness/messaging.js';
import { TOPOLOGIES, type Topology } from '../../harness/topologies.js';

export const DIMENSIONS = {
  topology: Object.keys(TOPOLOGIES) as Topology[],
  event: ['restart', 'failover', 'promotion', 'retention', 'restore', 'archived', 'in S3'],
  type: ['normal', 'FIFO', 'delayed', 'transactional', 'lite', 'priority'],
  sending: ['single', 'batch'],
  protocol: PROTOCOLS,
} as const;

export type Cell = { readonly [D in keyof typeof DIMENSIONS]: (typeof DIMENSIONS)[D][number] };

/** Selects the cells that have one of the listed values in each named dimension. */
export type Selector = { readonly [D in keyof Cell]?: readonly Cell[D][] };

export function selects(selector: Selector, cell: Cell): boolean {
  return Object.entries<readonly string[]>(selector).every(([dimension, values]) =>
    values.includes(cell[dimension as keyof Cell]),
  );
}

/** Two broker groups have three replicas each for a failover, and are pairs for a promotion. */
const IMPOSSIBLE: readonly Selector[] = [
  { event: ['failover'], topology: ['a single broker', 'a pair'] },
  { event: ['promotion'], topology: ['a single broker', 'three replicas'] },
];

/** These subscribe to lite topics. A remoting consumer reads the whole parent topic. */
export const LITE_CONSUMERS: Selector = { type: ['lite'], protocol: ['gRPC'] };

interface Refusal {
  readonly cells: Selector;
  /** The guarantee whose request is refused. Default: all, because the send is refused. */
  readonly guarantee?: string;
  /** A part of the error message. */
  readonly error: string;
}

/** A check that is listed here must fail with this error. Every other check must pass. */
export const REFUSALS: readonly Refusal[] = [
  {
    cells: { type: ['delayed', 'transactional'], sending: ['batch'], protocol: ['remoting'] },
    error: 'a batch cannot contain delayed or transactional messages; send them individually',
  },
  { cells: { type: ['lite'] }, guarantee: 'G13', error: 'resend it with --to-topic' },
  { cells: LITE_CONSUMERS, guarantee: 'G15', error: 'the offsets of lite topics cannot be reset' },
];

/** The expected error of a guarantee's checks, or without `guarantee`, that of the cell's sends. */
export function refusalOf(cell: Cell, guarantee?: string): string | undefined {
  return REFUSALS.find(
    (refusal) => selects(refusal.cells, cell) && (refusal.guarantee ?? guarantee) === guarantee,
  )?.error;
}

export const ALL_CELLS: readonly Cell[] = Object.entries(DIMENSIONS)
  .reduce(
    (cells, [dimension, values]) =>
      cells.flatMap((cell) => values.map((value) => ({ ...cell, [dimension]: value }))),
    [{} as Cell],
  )
  .filter((cell) => !IMPOSSIBLE.some((selector) => selects(selector, cell)));

/** The cells that need no S3 server. */
export const LOCAL_CELLS = ALL_CELLS.filter(({ event }) => event !== 'in S3');

/**
 * Few local cells that together have every pair of values, and every kind of send. A cell whose sends are
 * refused checks no guarantee, so it covers no pair.
 */
export function pairwiseCells(): Cell[] {
  const combinationsOf = (cell: Cell): string[] => {
    const values = refusalOf(cell) === undefined ? Object.values(cell) : [];
    const pairs = values.flatMap((a, i) => values.slice(i + 1).map((b) => `${a}, ${b}`));
    return [...pairs, sendOf(cell)];
  };
  const missing = new Set(LOCAL_CELLS.flatMap(combinationsOf));
  const chosen = new Set<Cell>();
  while (missing.size > 0) {
    const gains = LOCAL_CELLS.map(
      (cell) => combinationsOf(cell).filter((c) => missing.has(c)).length,
    );
    const best = LOCAL_CELLS[gains.indexOf(Math.max(...gains))]!;
    chosen.add(best);
    for (const combination of combinationsOf(best)) missing.delete(combination);
  }
  return LOCAL_CELLS.filter((cell) => chosen.has(cell));
}

/** Names a cell among those that share a cluster. */
export function sendOf({ type, sending, protocol }: Cell): string {
  return `${type}, ${sending}, ${protocol}`;
}
