/* The `raftmq` commands that replace RocketMQ's Java tools. */

/** Each `raftmq` command, with the `mqadmin` commands that it replaces. */
export const MQADMIN_EQUIVALENTS: Readonly<Record<string, string>> = {
  'topic create': 'updateTopic updateTopicPerm updateStaticTopic',
  'topic delete': 'deleteTopic',
  'topic list': 'topicList statsAll',
  'topic describe': 'topicRoute topicStatus topicClusterList',
  'topic retention': 'deleteExpiredCommitLog cleanExpiredCQ',
  'topic lite':
    'getBrokerLiteInfo getParentTopicInfo getLiteTopicInfo getLiteClientInfo getLiteGroupInfo',
  apply: 'updateTopicList updateSubGroupList',
  export: 'exportMetadata exportMetadataInRocksDB rocksDBConfigToJson',
  'group create': 'updateSubGroup',
  'group update': 'updateSubGroup',
  'group delete': 'deleteSubGroup',
  'group describe': 'getConsumerConfig',
  'group list': 'brokerConsumeStats startMonitoring',
  'consumer progress': 'consumerProgress',
  'consumer reset': 'resetOffsetByTime skipAccumulatedMessage',
  'consumer stack': 'consumerStatus',
  'consumer in-flight': 'exportPopRecord',
  'client list': 'consumerConnection producerConnection producer',
  'message send': 'sendMessage',
  'message list': 'consumeMessage printMsg printMsgByQueue queryMsgByOffset queryCq',
  'message get': 'queryMsgById queryMsgByUniqueKey',
  'message query': 'queryMsgByKey',
  'message trace': 'queryMsgTraceById',
  'bench produce': 'sendMsgStatus checkMsgSendRT clusterRT',
  'cluster list': 'clusterList',
  'cluster nodes': 'brokerStatus',
  'cluster drain': 'wipeWritePerm',
  'cluster resume': 'addWritePerm',
  'cluster decommission': 'remappingStaticTopic',
  'config list': 'getBrokerConfig exportConfigs',
  'config set': 'updateBrokerConfig',
  'raft status': 'haStatus getControllerMetaData getSyncStateSet getBrokerEpoch',
  'raft transfer': 'electMaster',
  'raft add': 'addBroker',
  'raft remove': 'removeBroker cleanBrokerMetadata',
  'user create': 'createUser',
  'user update': 'updateUser',
  'user delete': 'deleteUser',
  'user describe': 'getUser',
  'user list': 'listUser',
  'acl grant': 'createAcl updateAcl',
  'acl revoke': 'deleteAcl',
  'acl list': 'getAcl listAcl',
};

/** Returns the commands that replace an `mqadmin` command. As in `mqadmin`, case is ignored. */
export function equivalentsOfCommand(name: string): string[] {
  return Object.entries(MQADMIN_EQUIVALENTS)
    .filter(([, names]) => names.toLowerCase().split(' ').includes(name.toLowerCase()))
    .map(([command]) => command);
}

/** Returns the commands that come closest to one of RocketMQ's example classes. */
export function equivalentsOfClass(name: string): string[] {
  const isBenchmark = name.includes('.benchmark.');
  if (name.includes('Producer')) return [isBenchmark ? 'bench produce' : 'message send'];
  if (name.includes('Consumer')) return [isBenchmark ? 'bench consume' : 'message tail'];
  return [];
}
