import { gauge, MqError, type Clock, type Logger, type ProbedMetric } from '@raftmq/base';
import { type peerProto } from '@raftmq/rpc';
import { refusalRemedy, refusedText, unreachableText, type Holder } from './disk-outlook.js';
import {
  backlogPercent,
  cleanupPercent,
  HYSTERESIS_PERCENT,
  isAbove,
  isFilledByStore,
  isShort,
  type DiskSettings,
  type DiskSpace,
} from './disk-levels.js';

type Report = peerProto.ReportDiskRequest;

interface GroupDisksOptions {
  readonly nodeId: number;
  /** This replica's; see `DiskWatermark`. */
  readonly disk: {
    readonly refusal: MqError | null;
    readonly totalBytes: number;
    readonly freeBytes: number;
    readonly usedPercent: number;
    readonly lacksOnlyInodes?: boolean;
  };
  /** The size of the log and of the local archive files. */
  readonly storeBytes: () => number;
  /** May change at any time. */
  readonly settings: DiskSettings;
  readonly members: { readonly voters: readonly number[]; serves(nodeId: number): boolean };
  /** Whether a witness lets this leader commit without its follower. Default: never. */
  readonly allowsOneCopy?: () => boolean;
  /** Sends the report to the other replicas. */
  readonly send: (report: Report) => void;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
}

const REPORT_INTERVAL_MS = 1_000;
/** A replica that has stopped does not keep the others from accepting sends. */
const REPORT_LIFETIME_MS = 5_000;

/**
 * Backpressure from the disks of all replicas. A follower must store what the leader accepts, so it
 * reports a full disk, and the leader refuses sends if the log has filled that disk, or if no
 * majority has space. Other files that fill a minority's disks do not stop the broker group.
 * Before that, the leader refuses only the topics whose backlog fills a disk.
 */
export class GroupDisks {
  /** The other replicas for which sends are refused. */
  fullReplicas: readonly number[] = [];
  /** The topics to which sends are refused, each with its error. */
  refusedTopics: ReadonlyMap<string, Holder & { readonly error: MqError }> = new Map();
  /** This replica's disk, as of its last check. */
  own: DiskSpace;
  readonly #options: GroupDisksOptions;
  readonly #reports = new Map<number, Report & { readonly atMs: number }>();
  #refusal: MqError | null = null;
  #ownRefusal: MqError | null = null;
  #holders: readonly Holder[] = [];
  #unreachable: readonly string[] = [];
  /** The last report; its level is null if the disk had enough space. */
  #reported = { atMs: 0, level: null as string | null };

  constructor(options: GroupDisksOptions) {
    this.#options = options;
    this.own = this.#measure();
  }

  /** This replica's disk, and those of the others that are short of space. */
  get all(): DiskSpace[] {
    return [this.own, ...[...this.#reports.values()].flatMap(({ space }) => space ?? [])];
  }

  /** Whether any disk is so full that the log should be archived early. */
  get isShort(): boolean {
    return this.all.some(isShort);
  }

  /** The size of the smallest disk in {@link all}; Infinity if it is unknown. */
  get smallestBytes(): number {
    return Math.min(...this.all.map(({ totalBytes }) => totalBytes || Infinity));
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
    const { nodeId, disk, send, clock } = this.#options;
    const atMs = clock.monotonicMs();
    const isFull = disk.refusal !== null;
    this.own = this.#measure();
    this.#ownRefusal =
      disk.refusal &&
      (disk.lacksOnlyInodes === true
        ? disk.refusal
        : diskFull(disk.refusal.message, this.#unreachable));
    const space = isFull || isShort(this.own) ? this.own : null;
    const level = space && `${isFull} ${Math.floor(disk.usedPercent)}`;
    const isRepeated = level !== null && atMs - this.#reported.atMs >= REPORT_INTERVAL_MS;
    if (isRepeated || level !== this.#reported.level) {
      this.#reported = { atMs, level };
      const isLog = isFilledByStore(this.own) && disk.lacksOnlyInodes !== true;
      send({ nodeId, isFull, isLog, space });
    }
    if (this.#reports.size > 0) this.#decide();
    this.#refuseTopics(false);
  }

  /** Called with the report of another replica. */
  take(report: Report): void {
    this.#reports.set(report.nodeId, { ...report, atMs: this.#options.clock.monotonicMs() });
    this.#decide();
    this.#refuseTopics(false);
  }

  /**
   * Notes why retention cannot free enough space.
   * @param holders the topics to refuse when a disk is nearly full
   * @param unreachable see `DiskOutlook.unreachable`
   */
  blame(holders: readonly Holder[], unreachable: readonly string[]): void {
    this.#holders = holders;
    this.#unreachable = unreachable;
    this.#refuseTopics(true);
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_disk_refused_topics',
        'Topics to which this leader refuses sends, because their backlog fills a disk.',
        () => this.refusedTopics.size,
      ),
    ];
  }

  #measure(): DiskSpace {
    const { disk, storeBytes, settings } = this.#options;
    return {
      totalBytes: disk.totalBytes,
      usedBytes: Math.round((disk.totalBytes * disk.usedPercent) / 100),
      storeBytes: storeBytes(),
      cleanupPercent: cleanupPercent(settings),
      refusePercent: settings.diskRefusePercent,
    };
  }

  #refuseTopics(hasNewHolders: boolean): void {
    const before = this.refusedTopics;
    if (before.size + this.#holders.length === 0) return;
    const marginPercent = before.size > 0 ? HYSTERESIS_PERCENT : 0;
    const refuses = this.all.some(
      (one) =>
        (one === this.own || isFilledByStore(one)) &&
        isAbove(one, backlogPercent(one) - marginPercent),
    );
    if (!hasNewHolders && refuses === before.size > 0) return;
    const holders = refuses ? this.#holders : [];
    this.refusedTopics = new Map(
      holders.map((holder) => {
        const text = `${refusedText(holder)}; enlarge the disk, or ${refusalRemedy(holder)}. Sends resume automatically`;
        // A producer need not be allowed to know the consumer groups.
        const clientMessage = `sends to topic ${holder.topic} are refused, because it fills the disk; try again later, and see "raftmq doctor"`;
        const error = new MqError('DISK_FULL', text, { clientMessage });
        return [holder.topic, { ...holder, error }];
      }),
    );
    const { logger } = this.#options;
    for (const { topic, groups } of holders)
      if (!before.has(topic))
        logger.error({ topic, groups }, 'a topic fills the disk; rejecting sends to it');
    for (const topic of before.keys())
      if (!this.refusedTopics.has(topic))
        logger.info({ topic }, 'accepting sends to a topic again');
  }

  #decide(): void {
    const { members, clock, allowsOneCopy } = this.#options;
    for (const [id, { atMs }] of this.#reports)
      if (!members.serves(id) || clock.monotonicMs() - atMs > REPORT_LIFETIME_MS)
        this.#reports.delete(id);
    const withSpace = members.voters.filter((id) => this.#reports.get(id)?.isFull !== true);
    const hasMajority = withSpace.length * 2 > members.voters.length || allowsOneCopy?.() === true;
    const full = [...this.#reports].filter(
      ([, { isFull, isLog }]) => isFull && (isLog || !hasMajority),
    );
    this.fullReplicas = full.map(([id]) => id).sort((a, b) => a - b);
    this.#refusal =
      full.length === 0
        ? null
        : diskFull(
            `the disk of replica ${this.fullReplicas.join(', ')} is full, and sends are refused: run "raftmq doctor" to see how to free space; sends resume automatically`,
            this.#unreachable,
          );
  }
}

function diskFull(text: string, unreachable: readonly string[]): MqError {
  const cause = unreachable.length === 0 ? '' : `${unreachableText(unreachable)}; `;
  return new MqError('DISK_FULL', cause + text);
}
