import { fieldsAnswer, jsonAnswer } from '@raftmq/protocol';
import { REMOTING_VERSION, type FrameContent } from '@raftmq/rpc';
import { type Methods, type RemotingServices } from './call.js';

/** Rates are measured when somebody asks, for so long. */
const RATE_MS = 500;
/** Queues and locks of RocketMQ's threads. There are none here, and `mqadmin clusterList` fails without these figures. */
const NO_THREADS = ['send', 'pull', 'ack']
  .flatMap((pool) => [`${pool}ThreadPoolQueueSize`, `${pool}ThreadPoolQueueHeadWaitTimeMills`])
  .concat('pageCacheLockTimeMills', 'timerReadBehind', 'timerOffsetBehind');

/** Tools that look at one replica. */
export const statusMethods: Methods = {
  GET_BROKER_RUNTIME_INFO: { here: runtimeInfo },
  GET_BROKER_HA_STATUS: { here: haStatus },
};

async function runtimeInfo({
  probe,
  clock,
  messaging,
  disk,
  startedAtMs,
}: RemotingServices): Promise<FrameContent> {
  const { timers } = messaging;
  const counts = (): number[] => [
    probe.messagesIn,
    probe.messagesOut,
    timers.probe.put,
    timers.probe.fired,
  ];
  const [before, sinceMs] = [counts(), clock.monotonicMs()];
  await new Promise<void>((resolve) => clock.setTimer(RATE_MS, resolve));
  const [put, got, delayed, due] = counts().map((count, i) =>
    ((1_000 * (count - before[i]!)) / (clock.monotonicMs() - sinceMs)).toFixed(1),
  );
  const { fields: table } = fieldsAnswer({
    ...Object.fromEntries(NO_THREADS.map((name) => [name, 0])),
    brokerVersion: REMOTING_VERSION,
    brokerVersionDesc: 'RaftMQ',
    brokerActive: messaging.role.writable,
    bootTimestamp: startedAtMs,
    putTps: put!,
    getTransferredTps: got!,
    getTransferedTps: got!,
    getTotalTps: got!,
    // Tools show the differences: "today" is since the start of the process.
    msgPutTotalYesterdayMorning: 0,
    msgPutTotalTodayMorning: 0,
    msgPutTotalTodayNow: probe.messagesIn,
    msgGetTotalYesterdayMorning: 0,
    msgGetTotalTodayMorning: 0,
    msgGetTotalTodayNow: probe.messagesOut,
    timerEnqueueTps: delayed!,
    timerDequeueTps: due!,
    timerCongestNum: timers.pending,
    putMessageTimesTotal: probe.messagesIn,
    putMessageSizeTotal: probe.messagesInBytes,
    commitLogDiskRatio: disk.usedPercent / 100,
  });
  return jsonAnswer({ table });
}

/** Its offsets count entries of the log, where RocketMQ's count bytes. */
function haStatus({ admin, messaging }: RemotingServices): FrameContent {
  const { lastIndex, commitIndex, leaderId, peers, peersConnected } = admin.raft.status();
  const addressOf = (id: number | null): string =>
    admin.replicas().find(({ nodeId }) => nodeId === id)?.raftAddress ?? '';
  const followers = peers
    .filter(({ id }) => peersConnected.includes(id))
    .map(({ id, state, matchIndex, nextIndex }) => ({
      addr: addressOf(id),
      slaveAckOffset: matchIndex,
      diff: lastIndex - matchIndex,
      inSync: state === 'replicate',
      transferFromWhere: nextIndex,
    }));
  return jsonAnswer({
    master: messaging.role.writable,
    masterCommitLogMaxOffset: lastIndex,
    inSyncSlaveNums: followers.filter(({ inSync }) => inSync).length,
    haConnectionInfo: followers,
    haClientRuntimeInfo: {
      masterAddr: addressOf(leaderId),
      maxOffset: lastIndex,
      masterFlushOffset: commitIndex,
    },
  });
}
