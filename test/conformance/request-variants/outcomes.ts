/*
 * The differential test of remoting requests. `variants.ts` leaves out and renames the fields of each
 * request in `requests.ts`. An outcome is the response code and the effect that an application observes.
 * `record.ts` stores the outcomes of Apache RocketMQ, and test/smoke/request-variants.test.ts compares
 * those of RaftMQ with them.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '@raftmq/base';
import { parse, stringify } from 'yaml';
import { CHECKOUT } from '../../checkout.js';
import { REQUESTS, WITH_FRAME } from './requests.js';
import { Trial, type Target } from './trial.js';
import { COMPLETE, variantsOf, type Variant } from './variants.js';

export const OUTCOMES_FILE = join(
  CHECKOUT,
  'test/conformance/request-variants/testdata/outcomes.yaml',
);
export const RELEASES = ['4.9', '5.5'] as const;
export type Release = (typeof RELEASES)[number];

/** By request and variant: `code N`, followed by `: EFFECT` if there is one. */
export type Outcomes = Record<string, Record<string, string>>;
/** The outcomes of the releases that have a request, by request and variant. */
export type Recorded = Record<string, Record<string, Partial<Record<Release, string>>>>;

/** Starts the outcome of a variant that gets no response, or after which a complete request fails. */
export const FAILED = 'failed';
const TRIALS_AT_ONCE = 48;
const HEAD = `# The outcomes of Apache RocketMQ. Do not edit; see docs/internals/suites.md.
# -PATH leaves a field out, and ^PATH writes its name in another case. X is the name of the topic, group and client.
`;

/** Runs each variant of these requests. */
export async function observe(target: Target, requests: readonly string[]): Promise<Outcomes> {
  const outcomes: Outcomes = Object.fromEntries(requests.map((request) => [request, {}]));
  const waiting: [request: string, variant: Variant][] = [];
  let trials = 0;
  const run = async (request: string, variant: Variant): Promise<void> => {
    const trial = new Trial(target, `trial-${++trials}-x`, variant);
    try {
      const effect = (await REQUESTS[request]!(trial)).replaceAll(trial.name, 'X');
      const { code, opaque } = trial.response!;
      const id = opaque === trial.request!.frame['opaque'] ? '' : '; other opaque';
      outcomes[request]![variant.name] = `code ${code}${effect && `: ${effect}${id}`}`;
    } catch (cause) {
      if (variant === COMPLETE || trial.request === null)
        throw new Error(`the trial of ${request} ${variant.name} failed`, { cause });
      outcomes[request]![variant.name] = `${FAILED}: ${errorText(cause)}`;
    } finally {
      trial.close();
    }
    if (variant !== COMPLETE) return;
    for (const one of variantsOf(trial.request!, WITH_FRAME.includes(request))) {
      // This also fixes the order of the variants.
      outcomes[request]![one.name] = FAILED;
      waiting.push([request, one]);
    }
  };
  await Promise.all(requests.map((request) => run(request, COMPLETE)));
  const work = async (): Promise<void> => {
    for (let next; (next = waiting.shift());) await run(...next);
  };
  await Promise.all(Array.from({ length: TRIALS_AT_ONCE }, work));
  return outcomes;
}

/** The variants of one request that have the same outcomes. */
type Row = { variants: string; both?: string } & Partial<Record<Release, string>>;

export function formatRecorded(recorded: Recorded): string {
  const rowsOf = (variants: Recorded[string]): Row[] => {
    const rows = new Map<string, Row>();
    for (const [name, outcomes] of Object.entries(variants)) {
      const key = JSON.stringify(outcomes);
      const both = outcomes['4.9'] === outcomes['5.5'] ? { both: outcomes['5.5']! } : outcomes;
      const row = rows.get(key);
      if (row === undefined) rows.set(key, { variants: name, ...both });
      else row.variants += ` ${name}`;
    }
    return [...rows.values()];
  };
  const requests = Object.entries(recorded).map(([name, variants]) => [name, rowsOf(variants)]);
  return HEAD + stringify(Object.fromEntries(requests), { lineWidth: 140 });
}

export function readRecorded(): Recorded {
  const requests = parse(readFileSync(OUTCOMES_FILE, 'utf8')) as Record<string, Row[]>;
  const variantsIn = ({ variants, both, ...own }: Row): [string, Recorded[string][string]][] =>
    variants.split(' ').map((name) => [name, both === undefined ? own : { 4.9: both, 5.5: both }]);
  return Object.fromEntries(
    Object.entries(requests).map(([name, rows]) => [
      name,
      Object.fromEntries(rows.flatMap(variantsIn)),
    ]),
  );
}
