/* Compares the settings of an old broker with RaftMQ's, through the table that translates `broker.conf`. */
import { type SettingValue } from '@raftmq/client';
import { acceptsValue, BROKER_KEYS, parseDelayLevels, scaledValue } from '@raftmq/protocol';

/** A setting with which applications would see another behavior. */
export interface SettingDifference {
  /** RocketMQ's name. */
  readonly key: string;
  /** Says what differs, and how to remove the difference. */
  readonly text: string;
  /** Whether messages would be refused, or deleted or delivered sooner. */
  readonly isHarmful: boolean;
}

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** These describe the broker's own host, disk and replicas. Every other key of the table is compared. */
const OWN_KEYS = words(`
  bindAddress brokerClusterName brokerName brokerIP1 brokerIP2 namesrvAddr storePathRootDir useTLS
  flushIntervalCommitLog mappedFileSizeCommitLog mapedFileSizeCommitLog deleteWhen diskMaxUsedSpaceRatio
  diskSpaceWarningLevelRatio shutdownWaitTimeSeconds metricsPromExporterHost slaveReadEnable slaveTimeout
  haMaxGapNotInSync haSlaveFallbehindMax brokerPermission enableControllerMode enableSlaveActingMaster
  enableRemoteEscape isBrokerContainer brokerContainer isInBrokerContainer inBrokerContainer
  preferredLeaderId fetchNameSrvAddrByDnsLookup fetchNamesrvAddrByAddressServer haFlowControlEnable
  syncFromLastFile asyncLearner readOnlyCommitLogStorePaths socksProxyConfig`);
/** Limits and features of which RaftMQ may have more. */
const AT_LEAST_KEYS = words(`
  fileReservedTime maxMessageSize timerMaxDelaySec popPollingSize maxPopPollingSize recallMessageEnable
  maxTransferCountOnMessageInMemory`);
/** In the order in which they are reported, before all others. */
const HARMFUL_KEYS = [
  'fileReservedTime',
  'messageDelayLevel',
  'maxMessageSize',
  'timerMaxDelaySec',
];

/**
 * @param config the response to GET_BROKER_CONFIG
 * @param settings RaftMQ's, with one entry for each value that some replica has
 * @returns the differences, retention first, and the keys that the table lacks
 */
export function compareSettings(
  config: ReadonlyMap<string, string>,
  settings: readonly Pick<SettingValue, 'name' | 'value' | 'live'>[],
): { differences: SettingDifference[]; unknownKeys: string[] } {
  const differences: SettingDifference[] = [];
  const add = (key: string, text: string): void =>
    void differences.push({
      key,
      text: `the old brokers have ${key}=${config.get(key)}, ${text}`,
      isHarmful: HARMFUL_KEYS.includes(key),
    });
  const compare = (key: string, name: string, wanted: string): void => {
    const own = settings.find((one) => one.name === name && !isCovered(key, wanted, one.value));
    if (own === undefined) return;
    const remedy = own.live
      ? `run "raftmq config set ${name} ${wanted}"`
      : `set "${name}: ${wanted}" in each broker.yaml, and run deploy.sh`;
    add(key, `and RaftMQ has ${name}=${own.value}: ${remedy}`);
  };
  for (const [key, value] of config) {
    const rule = BROKER_KEYS.get(key);
    if (rule === undefined || value === '' || OWN_KEYS.has(key) || key.startsWith('tls.')) continue;
    if (rule.kind === 'setting') compare(key, rule.setting, scaledValue(rule, value));
    else if (rule.kind === 'fixed' && !acceptsValue(rule, value)) add(key, `but ${rule.remedy}`);
  }
  if (config.get('enableDLegerCommitLog') === 'true' || config.get('brokerRole') === 'SYNC_MASTER')
    compare('brokerRole', 'brokerRole', 'SYNC_DOUBLE_WRITE');
  const rank = ({ key, isHarmful }: SettingDifference): number =>
    isHarmful ? HARMFUL_KEYS.indexOf(key) : HARMFUL_KEYS.length;
  return {
    differences: differences.sort((a, b) => rank(a) - rank(b) || (a.key < b.key ? -1 : 1)),
    unknownKeys: [...config.keys()].filter((key) => !BROKER_KEYS.has(key)).sort(),
  };
}

/** Whether RaftMQ's value gives applications all that the old one does. */
function isCovered(key: string, old: string, own: string): boolean {
  const number = (text: string): number =>
    text === 'true' ? 1 : text === 'false' ? 0 : Number(text);
  if (AT_LEAST_KEYS.has(key)) return number(own) >= number(old);
  if (key === 'messageDelayLevel')
    return String(parseDelayLevels(old)) === String(parseDelayLevels(own));
  if (key === 'flushDiskType') return own === 'SYNC_FLUSH' || old === own;
  if (key === 'brokerRole') return !own.startsWith('ASYNC');
  return old.toLowerCase() === own.toLowerCase();
}
