/*
 * Keeps a copy of a data directory away from its original (ADR 0103). A copy has the original's names,
 * secret and remembered addresses, so only the NameServers say to which cluster it belongs now.
 *
 * Invariants: a directory that has both moved and lost all of its NameServers is a suspected copy. It
 * says so in every call and handshake, is served only by brokers that share a NameServer with it, and
 * changes nothing in S3. A directory records a new host only after it has served its cluster there
 * for a day, because a clone may first boot with the configuration of its original.
 * test/integration/replication/copies.slow.test.ts checks what a suspected copy can change.
 */

import {
  assert,
  BoundedMap,
  formatHostPort,
  LogRateLimiter,
  MqError,
  nodeDisk,
  type Clock,
  type HostPort,
  type Logger,
  gauge,
  PeriodicTask,
  type ProbedMetric,
} from '@raftmq/base';
import { type AccessObserver, type AuthRequest } from '@raftmq/auth';
import {
  HOST_FILE_NAME,
  hostFile,
  type HostRecord,
  hasMoved,
  hostLocationOf,
  type HostLocation,
} from '@raftmq/broker-store';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { readWitness } from '../../config/node-settings.js';
import { type BrokerSettings } from '../../config/settings.js';

interface CopyGuardOptions {
  /** `namesrvAddr` may change at any time. */
  readonly settings: Pick<
    BrokerSettings,
    'cluster' | 'dataDir' | 'namesrvAddr' | 'peers' | 'floatingAddress'
  >;
  readonly addresses: { readonly internal: HostPort };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What the guard observes of a running broker. */
interface RunningBroker {
  /** Whether it has a leader, and is registered at a NameServer if it has any. */
  readonly serves: () => boolean;
  /** The addresses in its metadata, if that comes from a backup; otherwise none. */
  readonly restoredAddresses: () => readonly HostPort[];
  /** The addresses that its NameServers list for its cluster; none if they do not respond. */
  readonly listedAddresses: () => Promise<readonly HostPort[]>;
}

const CHECK_INTERVAL_MS = 5_000;
const NEW_HOST_AFTER_MS = 86_400_000;
const REPORT_MS = 600_000;
const LOG_INTERVAL_MS = 30_000;
const REPORTED_COPIES_MAX = 16;
const ADDRESS_LENGTH_MAX = 300;

/** Decides whether this broker runs on a copy, and refuses the calls of copies in other clusters. */
export class CopyGuard implements AccessObserver {
  readonly #options: CopyGuardOptions;
  readonly #file: ReturnType<typeof hostFile>;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  /** When each copy was last refused, by its address. */
  readonly #refusedAtMs = new BoundedMap<string, number>(REPORTED_COPIES_MAX);
  /** null until the guard is open. */
  #location: HostLocation | null = null;
  #record: HostRecord | null = null;
  #savedText = '';
  #servedMs = 0;
  #task: PeriodicTask | null = null;
  #isClosed = false;
  #saved = Promise.resolve();

  constructor(options: CopyGuardOptions) {
    const { settings, logger } = options;
    this.#options = options;
    this.#file = hostFile({ disk: nodeDisk, directory: settings.dataDir, logger });
  }

  /** Why this broker changes nothing outside its own cluster, and the remedy; null if it is no copy. */
  get suspicion(): string | null {
    return this.#isCopy ? `${this.#reason}: ${this.#remedy}` : null;
  }

  /** What a suspected copy adds to its calls and handshakes; otherwise ''. */
  get note(): string {
    if (!this.#isCopy) return '';
    const { settings, addresses } = this.#options;
    const address = formatHostPort(addresses.internal.host, addresses.internal.port);
    return new URLSearchParams({ address, namesrv: settings.namesrvAddr.join(';') }).toString();
  }

  /**
   * The items of `peers` that this broker may dial. A copy leaves the witness of its original alone,
   * because a witness has no NameServers by which it could refuse the copy.
   */
  get peers(): readonly string[] {
    const isOriginalWitness = (item: string): boolean =>
      this.#isCopy && readWitness(item) !== null && this.#record!.peers.includes(item);
    return this.#options.settings.peers.filter((item) => !isOriginalWitness(item));
  }

  /**
   * Compares the locked data directory with its record, before the broker contacts any other.
   * @param hasData false for a new directory, in which a remaining record means nothing
   * @throws MqError CONFIG_INVALID if a copy would use the servers or the address of its original
   */
  async open(hasData: boolean): Promise<void> {
    const { settings, logger } = this.#options;
    this.#location = await hostLocationOf(settings.dataDir, settings.floatingAddress);
    const now = this.#configuredAt(this.#location);
    const before = (hasData ? await this.#file.load() : null) ?? now;
    const isDetached = before.cluster !== now.cluster;
    this.#record = isDetached ? now : before;
    const shared = (['namesrvAddr', 'peers', 'floatingAddress'] as const).filter(
      (name) =>
        (isDetached || (this.#isCopy && name === 'floatingAddress')) &&
        overlaps([before[name]].flat(), [now[name]].flat()),
    );
    // keepalived takes the address as soon as the broker is ready, whatever the broker's settings say.
    const keepalived = shared.includes('floatingAddress')
      ? ', and first disable keepalived on this host, which would take the address from the original'
      : '';
    if (shared.length > 0)
      throw new MqError(
        'CONFIG_INVALID',
        `${settings.dataDir} is a copy from the cluster ${before.cluster}, and still has that cluster's ${shared.join(' and ')}: change that in the configuration${keepalived}. If the same addresses cannot reach the original, or it is gone, delete ${this.#path}`,
      );
    if (this.#isCopy)
      logger.error({ reason: this.suspicion }, 'data directory is treated as a copy');
  }

  /** Call it after {@link open}. */
  start(broker: RunningBroker): void {
    const { clock } = this.#options;
    this.#task = new PeriodicTask({
      clock,
      intervalMs: CHECK_INTERVAL_MS,
      run: () => this.#check(broker),
    });
    this.#task.start();
  }

  /** Whether addresses from a backup are known to lead to this cluster, and not to its original. */
  wereListed(addresses: readonly HostPort[]): boolean {
    return addresses.every((one) => this.#record?.listedAddresses?.includes(textOf(one)));
  }

  /** Records the configuration. Call it when the replica has a leader. */
  confirm(): void {
    if (this.#record === null || this.#isClosed || this.#isCopy) return;
    const before = this.#record;
    const location = hasMoved(before, this.#location!) ? before : this.#location!;
    this.#record = { ...before, ...this.#configuredAt(location) };
    assert(!hasMoved(before, this.#record), 'having a leader does not record a new host');
    const text = JSON.stringify(this.#record);
    if (text !== this.#savedText) this.#saved = this.#file.save(this.#record);
    this.#savedText = text;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#task?.stop();
    return this.#saved;
  }

  admit({ copyNote, isBroker }: AuthRequest): MqError | null {
    return copyNote === '' ? null : this.refusalOf(copyNote, isBroker);
  }

  /**
   * @param note the caller's {@link note}
   * @param isBroker whether the caller has proven that; no other caller is reported
   */
  refusalOf(note: string, isBroker: boolean): MqError | null {
    if (note === '') return null;
    const { settings, clock, logger } = this.#options;
    const fields = new URLSearchParams(note);
    const theirs = (fields.get('namesrv') ?? '').split(';').filter((one) => one !== '');
    if (sharesNameservers(theirs, settings.namesrvAddr)) return null;
    if (isBroker) {
      const address = (fields.get('address') ?? '').slice(0, ADDRESS_LENGTH_MAX);
      this.#refusedAtMs.set(address, clock.monotonicMs());
      const suppressed = this.#logLimiter.pass(clock.monotonicMs());
      if (suppressed !== null)
        logger.error({ address, suppressed }, 'refused a broker that runs on a copy');
    }
    return new MqError(
      'FORBIDDEN',
      'the calling broker runs on a copied data directory, and shares no NameServer with this broker: see "raftmq doctor" in its cluster',
    );
  }

  findings(): HealthFinding[] {
    const { settings, clock } = this.#options;
    const found = [...this.#refusedAtMs]
      .filter(([, atMs]) => clock.monotonicMs() - atMs <= REPORT_MS)
      .map(([address]) =>
        finding(
          'copy-refused',
          { address },
          `the broker at ${address} runs on a copy of this cluster's data with other NameServers, and its calls were refused`,
          'stop that broker, and run "raftmq detach" on its data directory. If it is a member that has moved, give it the NameServers of this cluster',
        ),
      );
    if (!this.#isCopy) return found;
    const { dataDir } = settings;
    return [...found, finding('data-copy', { dataDir }, this.#reason, this.#remedy)];
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_data_copy_suspected',
        '1 if the data directory is treated as a copy, which changes nothing in S3 or at brokers with other NameServers.',
        () => Number(this.#isCopy),
      ),
    ];
  }

  async #check({ serves, restoredAddresses, listedAddresses }: RunningBroker): Promise<void> {
    if (this.#isCopy || !serves()) return;
    this.#servedMs += CHECK_INTERVAL_MS;
    if (this.#servedMs >= NEW_HOST_AFTER_MS) this.#record = { ...this.#record!, ...this.#location };
    const restored = restoredAddresses();
    if (!this.wereListed(restored)) {
      const listed = new Set((await listedAddresses()).map(textOf));
      const known = restored.filter((one) => listed.has(textOf(one)) || this.wereListed([one]));
      this.#record = { ...this.#record!, listedAddresses: known.map(textOf) };
    }
    this.confirm();
  }

  #configuredAt(location: HostLocation): HostRecord {
    const { cluster, namesrvAddr, peers, floatingAddress } = this.#options.settings;
    return { ...location, cluster, namesrvAddr, peers, floatingAddress };
  }

  /** It can change while the broker runs, with `namesrvAddr`. */
  get #isCopy(): boolean {
    const { namesrvAddr } = this.#options.settings;
    return this.#record !== null && isSuspectedCopy(this.#record, this.#location!, namesrvAddr);
  }

  get #path(): string {
    return `${this.#options.settings.dataDir}/${HOST_FILE_NAME}`;
  }

  get #reason(): string {
    return `${this.#options.settings.dataDir} has moved and has none of its earlier NameServers, so it is treated as a copy, which changes nothing in S3 or at brokers with other NameServers`;
  }

  get #remedy(): string {
    return `stop the broker. For a copy, run ${detachCommand(this.#options.settings.dataDir)}; if the original is gone, delete ${this.#path}`;
  }
}

/** The command that gives a copied directory a new identity, in quotes. */
export function detachCommand(dataDir: string): string {
  return `"raftmq detach --data-dir ${dataDir} --cluster NAME"`;
}

/** Either change alone is routine: a pod gets a new address, or the NameServers are replaced. */
export function isSuspectedCopy(
  before: HostRecord,
  now: HostLocation,
  namesrvAddr: readonly string[],
): boolean {
  return hasMoved(before, now) && !sharesNameservers(before.namesrvAddr, namesrvAddr);
}

/** Also true if both lists are empty. */
function sharesNameservers(a: readonly string[], b: readonly string[]): boolean {
  return a.length + b.length === 0 || overlaps(a, b);
}

function textOf({ host, port }: HostPort): string {
  return formatHostPort(host, port);
}

function overlaps(a: readonly string[], b: readonly string[]): boolean {
  return a.some((one) => one !== '' && b.includes(one));
}
