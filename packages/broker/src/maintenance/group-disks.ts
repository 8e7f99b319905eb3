import { MqError, type Clock } from '@raftmq/base';
import { type peerProto } from '@raftmq/rpc';
import { unreachableText } from './disk-findings.js';
import { type DiskWatermark } from './disk-watermark.js';

type Report = peerProto.ReportDiskRequest;

interface GroupDisksOptions {
  readonly nodeId: number;
  readonly disk: Pick<DiskWatermark, 'refusal' | 'totalBytes' | 'freeBytes' | 'usedPercent'>;
  readonly logBytes: () => number;
  /** See `DiskOutlook.unreachable`. */
  readonly unreachable: () => readonly string[];
  readonly members: { readonly voters: readonly number[]; serves(nodeId: number): boolean };
  /** Sends the report to the other replicas. */
  readonly send: (report: Report) => void;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

const REPORT_INTERVAL_MS = 1_000;
/** A replica that has stopped does not keep the others from accepting sends. */
const REPORT_LIFETIME_MS = 5_000;

/**
 * Backpressure from the disks of all replicas. A follower must store what the leader accepts, so it
 * reports a full disk, and the leader refuses sends if the log has filled that disk, or if no
 * majority has space. Other files that fill a minority's disks do not stop the broker group.
 */
export class GroupDisks {
  /** The other replicas for which sends are refused. */
  fullReplicas: readonly number[] = [];
  readonly #options: GroupDisksOptions;
  readonly #reports = new Map<number, Report & { readonly atMs: number }>();
  #refusal: MqError | null = null;
  #ownRefusal: MqError | null = null;
  /** When this replica last reported a full disk; null if its disk has space. */
  #reportedAtMs: number | null = null;

  constructor(options: GroupDisksOptions) {
    this.#options = options;
  }

  /** The error for sends; null if they are accepted. */
  get refusal(): MqError | null {
    return this.#ownRefusal ?? this.#options.disk.refusal ?? this.#refusal;
  }

  /** This and the next two figures are those of this replica's disk. */
  get totalBytes(): number {
    return this.#options.disk.totalBytes;
  }

  get freeBytes(): number {
    return this.#options.disk.freeBytes;
  }

  get usedPercent(): number {
    return this.#options.disk.usedPercent;
  }

  /** Called after each check of this replica's disk. */
  checked(): void {
    const { nodeId, disk, logBytes, send, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const isFull = disk.refusal !== null;
    const unreachable = [...this.#options.unreachable()];
    this.#ownRefusal = disk.refusal && diskFull(disk.refusal.message, unreachable);
    const isDue = isFull
      ? nowMs - (this.#reportedAtMs ?? -Infinity) >= REPORT_INTERVAL_MS
      : this.#reportedAtMs !== null;
    if (isDue) {
      this.#reportedAtMs = isFull ? nowMs : null;
      const isLog = logBytes() * 2 >= disk.totalBytes - disk.freeBytes;
      send({ nodeId, isFull, isLog, unreachable });
    }
    if (this.#reports.size > 0) this.#decide();
  }

  /** Called with the report of another replica. */
  take(report: Report): void {
    const { nodeId, isFull } = report;
    if (isFull) this.#reports.set(nodeId, { ...report, atMs: this.#options.clock.monotonicMs() });
    else this.#reports.delete(nodeId);
    this.#decide();
  }

  #decide(): void {
    const { members, clock } = this.#options;
    for (const [id, { atMs }] of this.#reports)
      if (!members.serves(id) || clock.monotonicMs() - atMs > REPORT_LIFETIME_MS)
        this.#reports.delete(id);
    const withSpace = members.voters.filter((id) => !this.#reports.has(id));
    const hasMajority = withSpace.length * 2 > members.voters.length;
    const full = [...this.#reports].filter(([, { isLog }]) => isLog || !hasMajority);
    this.fullReplicas = full.map(([id]) => id).sort((a, b) => a - b);
    this.#refusal =
      full.length === 0
        ? null
        : diskFull(
            `the disk of replica ${this.fullReplicas.join(', ')} is full, and sends are refused: run "raftmq doctor" to see how to free space; sends resume automatically`,
            [...new Set(full.flatMap(([, { unreachable }]) => unreachable))],
          );
  }
}

function diskFull(text: string, unreachable: readonly string[]): MqError {
  const cause = unreachable.length === 0 ? '' : `${unreachableText(unreachable)}; `;
  return new MqError('DISK_FULL', cause + text);
}
