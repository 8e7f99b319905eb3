import { PARTS } from './archive-checker.js';
import { archiveOf, type ArchiveSite } from './replica-archive.js';

/** A leader has this many undisturbed election timeouts to make a finding durable. */
const RECORDING_UNITS = 4;

/** Checks that no replica forgets a damaged object that the group has found (G22). */
export class FoundDamage {
  readonly #site: ArchiveSite;
  /** By object: since when the leader has reported it, without a disturbance. */
  readonly #reportedSinceMs = new Map<string, number>();

  constructor(site: ArchiveSite) {
    this.#site = site;
  }

  check(): void {
    const { world, checker, copies, nodes } = this.#site;
    const damaged = [...checker.listed.keys()]
      .flatMap((name) => PARTS.flatMap((part) => copies.placesOf(checker.file(name), part)))
      .filter((place) => place.node === null && !copies.isIntact(place))
      .map(({ path }) => path);
    for (const path of checker.foundAt.keys())
      if (!damaged.includes(path)) checker.foundAt.delete(path);
    for (const path of damaged) {
      this.#watchLeader(path);
      const index = checker.foundAt.get(path) ?? Infinity;
      for (const node of nodes()) {
        if (!node.serving || node.isReplaced || node.application!.appliedIndex < index) continue;
        const archive = archiveOf(node)!;
        const isListed = archive.store.catalog.files.some(({ location }) =>
          path.startsWith(`${location}.`),
        );
        if (isListed && !archive.damagedObjects().includes(path))
          world.report('damage-remembered', `n${node.id} has forgotten that ${path} is damaged`);
      }
    }
  }

  #watchLeader(path: string): void {
    const { world, checker, bucket, nodes, unitMs } = this.#site;
    const leader = nodes().find(({ role }) => role.writable);
    const isReported =
      archiveOf(leader)?.damagedObjects().includes(path) === true &&
      nodes().every(
        (node) =>
          node === leader || (node.serving && node.reaches(leader!.id) && leader!.reaches(node.id)),
      );
    if (!isReported) {
      this.#reportedSinceMs.delete(path);
      return;
    }
    const sinceMs = Math.max(
      this.#reportedSinceMs.get(path) ?? world.nowMs,
      bucket.hangsUntilMs.get(path) ?? 0,
      ...bucket.troubleAtMs.values(),
      ...nodes().map(({ simProcess, disk }) =>
        Math.max(simProcess?.pausedUntilMs ?? 0, disk.slowUntilMs),
      ),
    );
    this.#reportedSinceMs.set(path, sinceMs);
    if (world.nowMs - sinceMs > RECORDING_UNITS * unitMs && !checker.foundAt.has(path))
      checker.foundAt.set(path, checker.entries.length);
  }
}
