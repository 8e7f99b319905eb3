/*
 * Resources that are released automatically, in reverse order. A resource belongs to the test that
 * creates it, or to the `describe` block or file whose `beforeAll` creates it (see `jest-setup.ts`).
 * A program that runs outside Jest calls `Cluster.stop` instead.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

type Release = () => Promise<unknown>;

const scopes: Release[][] = [[]];

/**
 * Runs `release` when the current scope ends.
 * @returns a function that runs it earlier; `release` runs only once
 */
export function onCleanup(release: () => unknown): Release {
  let released: Promise<unknown> | undefined;
  const once: Release = () => (released ??= Promise.resolve().then(release));
  scopes.at(-1)!.push(once);
  return once;
}

/** Returns `resource`, and closes it when the current scope ends. */
export function autoClose<T extends { close(): unknown }>(resource: T): T {
  onCleanup(() => resource.close());
  return resource;
}

/** Creates an empty directory, and deletes it when the current scope ends. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-test-'));
  onCleanup(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Empties the list from its end. A failure is thrown after the other resources are released. */
export async function releaseAll(releases: Release[]): Promise<void> {
  const errors: unknown[] = [];
  while (releases.length > 0) await releases.pop()!().catch((error) => errors.push(error));
  if (errors.length > 0) throw errors[0];
}

export function beginScope(): void {
  scopes.push([]);
}

export function endScope(): Promise<void> {
  return releaseAll(scopes.pop()!);
}
