import { type AdminCalls } from './admin-calls.js';
import { callEveryReplica, describeFailures } from './every-replica.js';
import { type MetadataChange } from './model.js';

/** A value of a setting, and the replicas that use this value. */
export interface SettingValue {
  /** The name of the setting, such as `logLevel`. */
  readonly name: string;
  /** What the setting does, in English. */
  readonly description: string;
  /** The value, as text. */
  readonly value: string;
  /** `default`, `start` (flag, environment or file), or `cluster` (set at run time). */
  readonly source: string;
  /** Whether the setting can be changed without a restart. */
  readonly live: boolean;
  /** Whether it is a tuning setting, which may change or be removed in any release. */
  readonly advanced: boolean;
  /** The replicas, each as `brokerGroup/nodeId`. */
  readonly replicas: readonly string[];
}

/** The result of {@link SettingsApi.list}. */
export interface SettingValues {
  /** Ordered by name. A setting whose value differs between replicas has several entries. */
  readonly settings: readonly SettingValue[];
  /** One message for each replica that did not respond. */
  readonly warnings: readonly string[];
}

/** Reads and changes broker settings. Available as `AdminClient.settings`. */
export class SettingsApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Lists the effective settings of all replicas. */
  async list(): Promise<SettingValues> {
    const replicas = (await callEveryReplica(this.#calls, 'ListSettings', {})).flat();
    const values = new Map<string, SettingValue>();
    for (const { brokerGroup, nodeId, response } of replicas) {
      for (const setting of response?.settings ?? []) {
        // Descriptions differ between versions.
        const key = JSON.stringify({ ...setting, description: '' });
        values.set(key, {
          ...setting,
          replicas: [...(values.get(key)?.replicas ?? []), `${brokerGroup}/${nodeId}`],
        });
      }
    }
    return {
      settings: [...values.values()].sort((a, b) => a.name.localeCompare(b.name)),
      warnings: describeFailures(replicas),
    };
  }

  /**
   * Changes a setting on all brokers. The change is persistent, and brokers that are down apply it
   * when they return.
   * @param value the value as it would be written on the command line
   * @throws MqError `BAD_REQUEST` for an invalid name or value, or a setting that needs a restart
   */
  set(name: string, value: string): Promise<MetadataChange> {
    return this.#calls.change('PutSetting', { name, value });
  }

  /**
   * Undoes `set`: each broker returns to the value that it was started with.
   * @throws MqError `BAD_REQUEST` for an invalid name, or a setting that needs a restart
   */
  unset(name: string): Promise<MetadataChange> {
    return this.#calls.change('PutSetting', { name });
  }
}
