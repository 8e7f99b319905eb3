/*
 * The catalog of faults that `raftmq chaos` injects (Jepsen's nemesis): process kills and pauses,
 * network partitions, power loss, disk errors, file corruption, clock skew and operator actions.
 *
 * Each fault starts on a healthy cluster and declares the capabilities that it needs from the
 * target. The test runner injects one fault at a time.
 */
import { accessFaults } from './access.js';
import { archiveFaults } from './archive.js';
import { damageFaults } from './damage.js';
import { type FaultKind, type FaultKinds } from './fault.js';
import { fileFaults } from './files.js';
import { linkFaults } from './links.js';
import { clockFaults, diskFaults, powerFaults } from './machines.js';
import { pairFaults } from './pairs.js';
import { witnessFaults } from './witness.js';
import { operatorFaults, processFaults } from './processes.js';

/** The fault families. `--mix` accepts a family name for all its faults. */
export const FAMILIES: Readonly<Record<string, FaultKinds>> = {
  process: processFaults,
  network: linkFaults,
  power: powerFaults,
  disk: diskFaults,
  files: fileFaults,
  damage: damageFaults,
  archive: archiveFaults,
  clock: clockFaults,
  operator: operatorFaults,
  pair: pairFaults,
  witness: witnessFaults,
  access: accessFaults,
};

export const FAULTS: ReadonlyMap<string, FaultKind & { readonly family: string }> = new Map(
  Object.entries(FAMILIES).flatMap(([family, kinds]) =>
    Object.entries(kinds).map(([name, kind]) => [name, { ...kind, family }] as const),
  ),
);
