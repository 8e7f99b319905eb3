/* Decides whether an outcome of RaftMQ agrees with those of Apache RocketMQ. */
import { type Outcomes, type Recorded } from './outcomes.js';
import { COMPLETE } from './variants.js';

export interface Difference {
  readonly request: string;
  readonly variant: string;
  readonly ours: string | undefined;
  readonly expected: readonly string[];
}

/** A release serves a request if it responds with success, and the request has an effect. */
export const isServed = (outcome: string): boolean => outcome.startsWith('code 0: ');

/**
 * Where a release serves a variant, RaftMQ must have the same outcome. If the releases disagree, one
 * that gives the variant the meaning of the complete request wins. Otherwise either is right.
 */
export function differencesOf(recorded: Recorded, ours: Outcomes): Difference[] {
  return Object.entries(recorded).flatMap(([request, variants]) => {
    const complete = Object.values(variants[COMPLETE.name]!);
    return Object.entries(variants).flatMap(([variant, releases]) => {
      const own = ours[request]?.[variant];
      const served = Object.values(releases).filter(isServed);
      const meaningsKept = served.filter((one) => complete.includes(one));
      const expected = meaningsKept.length > 0 ? meaningsKept : served;
      if (served.length === 0 || expected.includes(own ?? '')) return [];
      return { request, variant, ours: own, expected };
    });
  });
}
