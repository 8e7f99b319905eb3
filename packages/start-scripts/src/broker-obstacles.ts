import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type SettingsOf } from '@raftmq/base';
import { checkBrokerSettings, type brokerSettings } from '@raftmq/broker';
import { obstacleOf } from './server.js';

/** Names in a store of RocketMQ that a data directory of RaftMQ never has. */
const ROCKETMQ_FILE = /^(abort|checkpoint|config|dledger-.+)$/;

/**
 * The reasons why a broker with these settings must not start.
 * @param exposure the result of `exposureObstacles`
 */
export function brokerObstacles(
  settings: SettingsOf<typeof brokerSettings>,
  exposure: readonly string[],
): string[] {
  const { dataDir, groups, advertisedHost, internalHost } = settings;
  // The broker's own check would repeat `exposure` with the options of `raftmq broker`.
  const secured = exposure.length === 0 ? {} : { clusterSecretFile: 'FILE', allowAnonymous: true };
  return [
    ...Object.entries({ brokerIP1: advertisedHost, brokerIP2: internalHost }).map(([key, host]) =>
      /[\s#]/.test(host) ? `${key} is "${host}": a comment needs a line of its own` : null,
    ),
    obstacleOf({ check: () => checkBrokerSettings({ ...settings, ...secured }) }),
    groups > 1 ? 'mqbroker runs one broker group; for more, use "raftmq broker"' : null,
    obstacleOf({ check: () => checkDataDirectory(dataDir) }),
    ...exposure,
  ].filter((obstacle) => obstacle !== null);
}

function checkDataDirectory(dataDir: string): void {
  if (!existsSync(dataDir) || existsSync(join(dataDir, 'identity.json'))) return;
  const found = readdirSync(dataDir).find((name) => ROCKETMQ_FILE.test(name));
  if (found !== undefined)
    throw new Error(
      `${dataDir} holds data of Apache RocketMQ (${found}), which RaftMQ cannot read; nothing was changed. Set storePathRootDir to another directory. To copy the messages, use "raftmq migrate"`,
    );
}
