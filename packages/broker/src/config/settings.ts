/*
 * Broker configuration: the table of all settings, from which flags, environment variables, the
 * config file, `--help` and the reference are derived. `node-settings.ts` has the settings of this
 * package's wiring; `live-settings.ts` applies changes at run time.
 *
 * Settings are validated before anything is opened. `main.ts` and `Broker.start` are the callers.
 */

import { commitLogSettings } from '@raftmq/broker-store';
import { isPairRole, raftCoreSettings, raftDriverSettings } from '@raftmq/raft';
import { MqError, type SettingsOf } from '@raftmq/base';
import {
  accessControlSettings,
  accessSettings,
  auditSettings,
  checkBrokerAccess,
} from '@raftmq/auth';
import { parseDelayLevels } from '@raftmq/protocol';
import { checkMemoryLimit } from './memory-budget.js';
import { checkNodeSettings, nodeSettings } from './node-settings.js';
import { messagingServiceSettings } from '../leader/settings.js';
import { timerSettings } from '../leader/timers/settings.js';
import { userSettings } from '../leader/users/first-admin.js';
import { querySettings } from '../leader/query/settings.js';
import { stateSettings } from '../state/settings.js';

/**
 * All settings of a broker: its own, and those of the parts that it opens.
 */
export const brokerSettings = {
  ...nodeSettings,
  ...accessSettings,
  ...accessControlSettings,
  ...auditSettings,
  ...userSettings,
  ...commitLogSettings,
  ...messagingServiceSettings,
  ...timerSettings,
  ...stateSettings,
  ...querySettings,
  ...raftDriverSettings,
  ...raftCoreSettings,
};

export type BrokerSettings = SettingsOf<typeof brokerSettings>;

/**
 * Checks constraints between settings.
 * @throws MqError CONFIG_INVALID naming the conflicting settings
 */
export function checkBrokerSettings(settings: BrokerSettings): void {
  checkNodeSettings(settings);
  checkMemoryLimit(settings);
  checkPairSettings(settings);
  parseDelayLevels(settings.messageDelayLevel);
  checkBrokerAccess(settings);
}

function checkPairSettings(settings: BrokerSettings): void {
  const { brokerRole, brokerId, peers, namesrvAddr } = settings;
  const invalid = (reason: string): MqError =>
    new MqError('CONFIG_INVALID', `setting "brokerRole" is ${brokerRole}, ${reason}`);
  if (isPairRole(brokerRole) && settings.floatingAddress !== '')
    throw invalid(
      'but a pair does not fail over by itself, so it cannot have a "floatingAddress". Once it has a witness or a third replica, remove "brokerRole" and "brokerId", and set "join" to true and "nodeId" to the ID that "raftmq raft status" shows',
    );
  if (brokerRole === 'ASYNC' && settings.minInSyncReplicas > 1)
    throw invalid(
      'which acknowledges one copy: remove "minInSyncReplicas", or use SYNC_DOUBLE_WRITE',
    );
  if (brokerRole === 'SLAVE' && brokerId === 0) throw invalid('so "brokerId" must be above 0');
  if (brokerRole !== 'SLAVE' && brokerId > 0)
    throw invalid(`and "brokerId" is ${brokerId}: only a SLAVE has a brokerId above 0`);
  if (brokerRole === 'SLAVE' && namesrvAddr.length === 0)
    throw invalid('and a slave finds its master through a NameServer: set "namesrvAddr"');
  if (isPairRole(brokerRole) && peers.length > 0 && !settings.join)
    throw invalid('which is for a master-slave pair: remove "peers", or use SYNC_DOUBLE_WRITE');
}
