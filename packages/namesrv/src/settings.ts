import { count, flag, logSettings, MqError, ms, text, type SettingsOf } from '@raftmq/base';
import { accessSettings, auditSettings } from '@raftmq/auth';
import { DEFAULT_MAX_TOPICS } from '@raftmq/protocol';
import { tlsSettings } from '@raftmq/rpc';

/** All settings of a NameServer. */
export const namesrvSettings = {
  host: text({ default: '0.0.0.0', doc: 'Address to listen on, for all ports.' }),
  port: count({
    default: 9876,
    min: 0,
    max: 65_535,
    doc: 'Port for brokers and for route queries. 0 = any free port, which the ready line reports.',
  }),
  internalPort: count({
    default: 0,
    min: 0,
    max: 65_535,
    doc: "A second port, for clients and tools inside the cluster's network: its routes have the internal addresses of the brokers instead of the advertised ones. 0 = none.",
  }),
  metricsPort: count({
    default: 5557,
    min: 0,
    max: 65_535,
    doc: 'HTTP port for /metrics, /livez and /readyz. 0 = any free port. If not set, 5557 or the next free port.',
  }),
  brokerExpiryMs: ms({
    default: 120_000,
    min: 1_000,
    max: 3_600_000,
    live: true,
    doc: 'A replica that has not registered for this long is removed from the routes. Brokers register every 30 s, so values below 90 s can remove healthy replicas.',
  }),
  scanIntervalMs: ms({
    default: 5_000,
    min: 50,
    max: 600_000,
    live: true,
    doc: 'Interval between scans for expired replica registrations.',
  }),
  maxGroups: count({
    default: 1_024,
    min: 1,
    max: 65_536,
    live: true,
    doc: 'Maximum number of broker groups. Registrations of further groups are rejected.',
  }),
  maxTopics: count({
    default: DEFAULT_MAX_TOPICS,
    min: 1,
    max: 1_000_000,
    live: true,
    doc: 'Maximum number of topics per broker group. Brokers create no more than this, and further topics get no route.',
  }),
  maxConnections: count({
    default: 10_000,
    min: 16,
    max: 1_000_000,
    doc: 'Maximum number of open connections; one address may use three quarters of them. Further connections are closed immediately.',
  }),
  orderMessageEnable: flag({
    default: false,
    live: true,
    doc: 'Include the order configuration set by "mqadmin updateOrderConf" in routes for remoting clients.',
  }),
  stopTimeoutMs: ms({
    default: 3_000,
    min: 0,
    max: 60_000,
    doc: 'Time for calls in progress to finish when the process is asked to stop.',
  }),
  ...accessSettings,
  ...auditSettings,
  allowAnonymous: flag({
    default: false,
    doc: 'Let anonymous clients run the mqadmin commands that change a NameServer even though clusterSecretFile is set: updateNamesrvConfig, updateKvConfig, deleteKvConfig, updateOrderConf, wipeWritePerm and addWritePerm. Any host that can reach the port can then run them. It has no effect while a registered broker has accessControl=enforce: that broker then checks the user.',
  }),
  ...tlsSettings,
  ...logSettings,
} as const;

export type NamesrvConfig = SettingsOf<typeof namesrvSettings>;

type Name = keyof NamesrvConfig;

const LIVE_SETTINGS = (Object.keys(namesrvSettings) as Name[]).filter(
  (name) => namesrvSettings[name].live,
);

/** Lower bounds for changes at run time, so that one command cannot disrupt routing. */
const LIVE_MINIMUMS: Partial<Record<Name, number>> = {
  // Three registration intervals.
  brokerExpiryMs: 90_000,
  scanIntervalMs: 1_000,
  maxGroups: 16,
  maxTopics: 1_000,
};

/**
 * Changes a setting in place.
 *
 * @param text the value as on the command line
 * @throws MqError BAD_REQUEST
 */
export function changeSetting(config: NamesrvConfig, name: string, text: string): void {
  const live = LIVE_SETTINGS.find((one) => one === name);
  if (live === undefined)
    throw new MqError(
      'BAD_REQUEST',
      `${name} cannot be changed while the NameServer runs; these settings can: ${LIVE_SETTINGS.join(', ')}`,
    );
  try {
    const value = namesrvSettings[live].parse(text);
    const min = LIVE_MINIMUMS[live] ?? 0;
    if (Number(value) < min)
      throw new Error(`must be at least ${min} at run time; set a lower value at startup`);
    Object.assign(config, { [live]: value });
  } catch (error) {
    throw new MqError('BAD_REQUEST', `setting ${name} ${(error as Error).message}`);
  }
}
