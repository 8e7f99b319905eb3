import { errorText, Listeners, type Logger, MqError, nearest } from '@raftmq/base';
import { type MetadataEntry, metadataEntry } from '@raftmq/broker-store/schema';
import { type adminProto } from '@raftmq/rpc';
import { type MetadataTable } from '../state/tables/metadata-table.js';
import { type BrokerSettings, brokerSettings } from './settings.js';

type Name = keyof BrokerSettings;

const NAME_LENGTH_MAX = 32;
/** Starts the value of a record that only raises a number: a higher startup value stays in effect. */
const AT_LEAST = '>=';

const NAMES = Object.keys(brokerSettings) as Name[];
export const LIVE_SETTINGS = NAMES.filter((name) => brokerSettings[name].live);

/**
 * Dynamic configuration: the startup settings, overridden by the cluster's `setting/<name>`
 * records.
 */
export class LiveSettings {
  /** Changed in place. */
  readonly current: BrokerSettings;
  /** Called after a value in `current` has changed. It runs during apply, and must not throw. */
  readonly onChanged = new Listeners();
  readonly started: BrokerSettings;
  readonly #logger: Logger & { level?: string };
  /** The values of the records, by setting. */
  readonly #overridden = new Map<string, string>();
  readonly #untilRestart = new Set<string>();

  constructor(started: BrokerSettings, logger: Logger) {
    this.current = { ...started };
    this.started = started;
    this.#logger = logger;
  }

  /** Whether a record gives all brokers the same value, whatever they were started with. */
  isClusterWide(name: Name): boolean {
    return this.#overridden.get(name)?.startsWith(AT_LEAST) === false;
  }

  /** Changes settings of this replica alone. The caller makes them take effect. */
  setUntilRestart(values: Partial<BrokerSettings>): void {
    Object.assign(this.current, values);
    for (const name of Object.keys(values)) this.#untilRestart.add(name);
  }

  /** Applies the table's overrides, now and on every change. */
  follow(table: MetadataTable): void {
    const take = (name: string): void => {
      try {
        this.#take(name, table.get('setting', name) ?? '');
      } catch (error) {
        this.#logger.warn(
          { error: errorText(error) },
          'ignoring a cluster setting that this version does not support',
        );
      }
    };
    table.watchKind('setting', take);
    for (const name of LIVE_SETTINGS) take(name);
  }

  /**
   * Validates a change.
   * @param text the value as on the command line; '' = revert to the startup value
   * @returns the key and value of the metadata record
   * @throws MqError BAD_REQUEST
   */
  recordOf(name: string, text: string): MetadataEntry {
    const value = this.#parse(name, text);
    const { diskWarnPercent, diskRefusePercent }: BrokerSettings = {
      ...this.current,
      [name]: value,
    };
    if (name.startsWith('disk') && diskWarnPercent > diskRefusePercent)
      throw new MqError(
        'BAD_REQUEST',
        `diskWarnPercent (${diskWarnPercent}) must not be above diskRefusePercent (${diskRefusePercent}); change the other one first`,
      );
    if (name === 'minInSyncReplicas' && value === 2 && this.current.brokerRole === 'ASYNC')
      throw new MqError(
        'BAD_REQUEST',
        'minInSyncReplicas cannot be 2 with brokerRole ASYNC, which acknowledges one copy; use SYNC_DOUBLE_WRITE',
      );
    return metadataEntry('setting', [name], text === '' ? null : String(value));
  }

  /**
   * Like {@link recordOf}, for a request that names one broker. The record still applies to all
   * brokers, so it must not make any of them delete unconsumed messages sooner.
   * @returns null if there is nothing to change
   * @throws MqError BAD_REQUEST
   */
  recordFromOneBroker(name: string, text: string): MetadataEntry | null {
    const record = this.recordOf(name, text);
    const value = this.#parse(name, text);
    const { current } = this;
    if (name === 'retentionMs' && Number(value) >= current.retentionMs) {
      // Without a value for the whole cluster, another broker may have a longer retention.
      if (this.isClusterWide(name)) return record;
      return metadataEntry('setting', [name], AT_LEAST + String(value));
    }
    const canDelete =
      ['retentionMs', 'retentionBytes', 'diskRetention'].includes(name) ||
      (name === 'diskRefusePercent' && current.diskRetention === 'all');
    if (!canDelete) return record;
    if (value === current[name as Name]) return null;
    throw new MqError(
      'BAD_REQUEST',
      `this change of ${name} would apply to all brokers, and could delete their unconsumed messages; for one broker, change its configuration and restart it; for all, run "raftmq config set ${name} ${String(value)}"`,
    );
  }

  /** All settings, as `raftmq.admin.v1.Setting`. */
  *list(): Iterable<adminProto.Setting> {
    for (const name of NAMES) {
      const value = [this.current[name]].flat().join(';');
      const own = value === [brokerSettings[name].default].flat().join(';') ? 'default' : 'start';
      yield {
        name,
        value,
        source: this.#overridden.has(name)
          ? 'cluster'
          : this.#untilRestart.has(name)
            ? 'runtime'
            : own,
        live: brokerSettings[name].live === true,
        advanced: brokerSettings[name].advanced === true,
        description: brokerSettings[name].doc,
      };
    }
  }

  #take(name: string, text: string): void {
    const value = text.startsWith(AT_LEAST)
      ? Math.max(
          Number(this.#parse(name, '')),
          Number(this.#parse(name, text.slice(AT_LEAST.length))),
        )
      : this.#parse(name, text);
    const before = this.current[name as Name];
    if (text === '') this.#overridden.delete(name);
    else this.#overridden.set(name, text);
    if (value === before) return;
    this.#logger.info({ setting: name, before, value }, 'a setting changed');
    Object.assign(this.current, { [name]: value });
    if (name === 'logLevel' && this.#logger.level !== undefined)
      this.#logger.level = this.current.logLevel;
    this.onChanged.emit();
  }

  #parse(name: string, text: string): BrokerSettings[Name] {
    const live = LIVE_SETTINGS.find((one) => one === name);
    if (live === undefined) {
      const near = nearest(name.slice(0, NAME_LENGTH_MAX), NAMES);
      throw new MqError(
        'BAD_REQUEST',
        near === name
          ? `setting ${name} is read only at startup: change it in the broker configuration and do a rolling restart`
          : `there is no such setting; did you mean "${near}"?`,
      );
    }
    try {
      return text === '' ? this.started[live] : brokerSettings[live].parse(text);
    } catch (error) {
      throw new MqError('BAD_REQUEST', `setting ${name} ${(error as Error).message}`);
    }
  }
}
