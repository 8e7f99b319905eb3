import { namesrvSettings } from '@raftmq/namesrv';
import { runNamesrv } from '@raftmq/namesrv/main';
import { keyRows, NETWORK_KEYS, type KeyRules } from '@raftmq/protocol';
import {
  ALL_INTERFACES,
  exposureObstacles,
  LOOPBACK,
  loopbackNote,
  type Server,
  type Sources,
} from './server.js';
import { Translation } from './translation.js';
import { refuseAll } from './entries.js';

const { setting, unneeded, fixed } = keyRows;

/** Every NameServer key of RocketMQ 4.9.8 and 5.5.0. */
export const NAMESRV_KEYS: KeyRules = new Map([
  ...NETWORK_KEYS,
  ...setting('listenPort', 'port'),
  ...setting('orderMessageEnable', 'orderMessageEnable'),
  ...setting('scanNotActiveBrokerInterval', 'scanIntervalMs'),
  ...setting('shutdownWaitTimeSeconds', 'stopTimeoutMs', 1_000),
  ...fixed(
    'false',
    'RaftMQ has no controller; for automatic failover, run three replicas with enableDLegerCommitLog=true',
    'enableControllerInNamesrv supportActingMaster',
  ),
  ...fixed('false', 'RaftMQ cannot do this', 'clusterTest needWaitForService'),
  ...fixed(
    'true',
    'to restrict who lists topics, enable access control on the brokers',
    'enableAllTopicList enableTopicList',
  ),
  ...unneeded('NameServers do not talk to each other', 'namesrvAddr productEnvName'),
  ...unneeded('a NameServer keeps all its data in memory', 'kvConfigPath configStorePath'),
  ...unneeded(
    'RaftMQ has no thread pools or request queues',
    `clientRequestThreadPoolNums defaultThreadPoolNums clientRequestThreadPoolQueueCapacity
     defaultThreadPoolQueueCapacity unRegisterBrokerQueueCapacity`,
  ),
  ...unneeded(
    'brokers register every change with the NameServers at once',
    `returnOrderTopicConfigToBroker notifyMinBrokerIdChanged waitSecondsForService
     deleteTopicWithBrokerRegistration`,
  ),
]);

/** @throws MqError CONFIG_INVALID */
export function configure({ entries, variables }: Sources): Server<typeof namesrvSettings> {
  const keys = new Translation(namesrvSettings, NAMESRV_KEYS, entries, variables);
  const before = keys.peek();
  const hasSecret = before.settings.clusterSecretFile !== '';
  keys.setDefault('host', hasSecret ? ALL_INTERFACES : LOOPBACK);
  if (!hasSecret && !before.given.has('host')) keys.note(loopbackNote(['secret']));
  // 5557 belongs to the broker on the same machine, as in RocketMQ.
  keys.setDefault('metricsPort', 0);
  const { host, port, orderMessageEnable, scanIntervalMs } = keys.peek().settings;
  const obstacles = exposureObstacles(host, `bindAddress is ${host}`, hasSecret ? [] : ['secret']);
  const translated = keys.finish(obstacles);
  return {
    ...translated,
    shown: {
      bindAddress: host,
      listenPort: port,
      orderMessageEnable,
      scanNotActiveBrokerInterval: scanIntervalMs,
    },
    check: () => refuseAll(obstacles),
    run: ({ signalled, copyLog, announce }) =>
      runNamesrv(translated, signalled, {
        copyLog,
        onListening: (open) =>
          announce(`The Name Server boot success. serializeType=JSON, address ${host}:${open}`),
      }),
  };
}
