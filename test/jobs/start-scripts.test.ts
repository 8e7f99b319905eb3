/* RocketMQ's quickstart with `broker.conf` files in the usual layouts. */
import { testQuickstart } from '../compat/quickstart.js';

const ROLE =
  'brokerClusterName=DefaultCluster deleteWhen=04 fileReservedTime=48 flushDiskType=ASYNC_FLUSH';
const pair = (role: string): string[] => [
  `${ROLE} brokerName=broker-a brokerId=0 brokerRole=${role}`,
  `${ROLE} brokerName=broker-a brokerId=1 brokerRole=SLAVE listenPort=10921 storePathRootDir=slave`,
];
const replica = (id: number): string =>
  `brokerClusterName=RaftCluster brokerName=raft0 listenPort=309${id + 1}1 storePathRootDir=node${id} ` +
  `storePathCommitLog=node${id}/commitlog enableDLegerCommitLog=true dLegerGroup=raft0 dLegerSelfId=n${id} ` +
  'dLegerPeers=n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913 sendMessageThreadPoolNums=16';

const LAYOUTS: Readonly<Record<string, readonly string[]>> = {
  'a single broker': [
    `${ROLE} brokerName=broker-a brokerId=0 brokerRole=ASYNC_MASTER brokerIP1=127.0.0.1`,
  ],
  'a synchronous master and its slave': pair('SYNC_MASTER'),
  'an asynchronous master and its slave': pair('ASYNC_MASTER'),
  'three DLedger replicas': [0, 1, 2].map(replica),
};

for (const [layout, files] of Object.entries(LAYOUTS)) {
  testQuickstart('no Java', layout, files);
  testQuickstart("RocketMQ's jars", layout, files);
}
