import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { CHECKOUT } from '../../checkout.js';

interface Service {
  readonly command: string;
  readonly entrypoint: readonly [string, ...string[]];
  readonly environment: Record<string, string>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
}

/** The services of a Compose file in `deploy/`, with variables replaced as Compose does it. */
export function servicesWith(
  variables: Record<string, string> = {},
  file = 'compose.yaml',
): Record<string, Service> {
  const text = readFileSync(join(CHECKOUT, 'deploy', file), 'utf8').replace(
    /\$\$|\$\{(\w+):-([^}]*)\}/g,
    (_all, name?: string, fallback?: string) =>
      name === undefined ? '$' : (variables[name] ?? fallback!),
  );
  const customTags = [{ tag: '!reset', collection: 'seq' as const }];
  return (
    parse(text, { customTags, merge: true, schema: 'failsafe', maxAliasCount: -1 }) as {
      services: Record<string, Service>;
    }
  ).services;
}
