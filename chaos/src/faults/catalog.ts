import { type FaultKind, type FaultKinds } from './fault.js';
import { fileFaults } from './files.js';
import { linkFaults } from './links.js';
import { clockFaults, diskFaults, powerFaults } from './machines.js';
import { operatorFaults, processFaults } from './processes.js';

/** `--mix` takes the name of a family for all its faults. */
export const FAMILIES: Readonly<Record<string, FaultKinds>> = {
  process: processFaults,
  network: linkFaults,
  power: powerFaults,
  disk: diskFaults,
  files: fileFaults,
  clock: clockFaults,
  operator: operatorFaults,
};

export const FAULTS: ReadonlyMap<string, FaultKind & { readonly family: string }> = new Map(
  Object.entries(FAMILIES).flatMap(([family, kinds]) =>
    Object.entries(kinds).map(([name, kind]) => [name, { ...kind, family }] as const),
  ),
);
