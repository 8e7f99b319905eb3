import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { CHECKOUT } from '../../checkout.js';

interface Service {
  readonly command: string;
  readonly entrypoint: readonly [string, ...string[]];
  readonly environment: Record<string, string>;
  readonly ports?: readonly string[];
}

/** The services of `deploy/compose.yaml`, with variables replaced as Compose does it. */
export function servicesWith(variables: Record<string, string> = {}): Record<string, Service> {
  const text = readFileSync(join(CHECKOUT, 'deploy', 'compose.yaml'), 'utf8').replace(
    /\$\$|\$\{(\w+):-([^}]*)\}/g,
    (_all, name?: string, fallback?: string) =>
      name === undefined ? '$' : (variables[name] ?? fallback!),
  );
  return (
    parse(text, { merge: true, schema: 'failsafe', maxAliasCount: -1 }) as {
      services: Record<string, Service>;
    }
  ).services;
}
