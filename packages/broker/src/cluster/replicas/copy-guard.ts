/*
 * Keeps a copy of a data directory away from its original (ADR 0103). A copy has the original's names,
 * secret and remembered addresses, so only the NameServers say to which cluster it belongs now.
 *
 * Invariants: a directory that has both moved and lost all of its NameServers is a suspected copy. It
 * says so in every call and handshake, is served only by brokers that share a NameServer with it, and
 * changes nothing in S3. A directory records a new host only after it has had a leader there.
 */

import { stat } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { resolve } from 'node:path';
import {
  BoundedMap,
  formatHostPort,
  LogRateLimiter,
  MqError,
  nodeDisk,
  type Clock,
  type HostPort,
  type Logger,
} from '@raftmq/base';
import { type AccessObserver, type AuthRequest } from '@raftmq/auth';
import { HOST_FILE_NAME, hostFile, type HostRecord } from '@raftmq/broker-store';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type BrokerSettings } from '../../config/settings.js';

interface CopyGuardOptions {
  /** `namesrvAddr` may change at any time. */
  readonly settings: Pick<
    BrokerSettings,
    'cluster' | 'dataDir' | 'namesrvAddr' | 'peers' | 'floatingAddress'
  >;
  readonly addresses: { readonly internal: HostPort };
  /** See `ApiServices.isConnected`. */
  readonly isConnected: (nodeId: number) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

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
  #isCopy = false;
  #unsaved: HostRecord | null = null;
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

  /** Whether clients may get the address of a replica. A copy's peers may be those of its original. */
  mayName(nodeId: number): boolean {
    return !this.#isCopy || this.#options.isConnected(nodeId);
  }

  /**
   * Compares the locked data directory with its record, before the broker contacts any other.
   * @param hasData false for a new directory, in which a remaining record means nothing
   * @throws MqError CONFIG_INVALID if a copy would use the servers or the address of its original
   */
  async open(hasData: boolean): Promise<void> {
    const { settings, logger } = this.#options;
    const now = await hostRecordOf(settings);
    const before = (hasData ? await this.#file.load() : null) ?? now;
    const isDetached = before.cluster !== now.cluster;
    this.#isCopy = !isDetached && isSuspectedCopy(before, now);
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
    else this.#unsaved = now;
  }

  /** The replica has a leader, so it serves its broker group at this host. */
  confirm(): void {
    if (this.#unsaved !== null) this.#saved = this.#file.save(this.#unsaved);
    this.#unsaved = null;
  }

  close(): Promise<void> {
    this.#unsaved = null;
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
export function isSuspectedCopy(before: HostRecord, now: HostRecord): boolean {
  const hasMoved =
    before.directory !== now.directory ||
    before.hostAddresses.some((address) => !now.hostAddresses.includes(address));
  return hasMoved && !sharesNameservers(before.namesrvAddr, now.namesrvAddr);
}

/** Also true if both lists are empty. */
function sharesNameservers(a: readonly string[], b: readonly string[]): boolean {
  return a.length + b.length === 0 || overlaps(a, b);
}

function overlaps(a: readonly string[], b: readonly string[]): boolean {
  return a.some((one) => one !== '' && b.includes(one));
}

async function hostRecordOf(settings: CopyGuardOptions['settings']): Promise<HostRecord> {
  const { cluster, dataDir, namesrvAddr, peers, floatingAddress } = settings;
  const directory = `${resolve(dataDir)}#${(await stat(dataDir, { bigint: true })).ino}`;
  const hostAddresses = machineAddresses().filter((address) => address !== floatingAddress);
  return { cluster, directory, hostAddresses, namesrvAddr, peers, floatingAddress };
}

/** IPv6 addresses count only without IPv4, because temporary ones change daily. */
function machineAddresses(): string[] {
  try {
    const all = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
    const external = all.filter(({ internal }) => !internal);
    const ipv4 = external.filter(({ family }) => family === 'IPv4');
    return (ipv4.length > 0 ? ipv4 : external).map(({ address }) => address);
  } catch {
    // A sandbox may forbid the query. The directory still shows a move.
    return [];
  }
}
