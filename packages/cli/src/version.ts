import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';

/** Returns the package version. The path resolves equally from src/, dist/ and bundle/. */
export function version(): string {
  const text = readFileSync(resolve(__dirname, '../package.json'), 'utf8');
  return (JSON.parse(text) as { version: string }).version;
}
