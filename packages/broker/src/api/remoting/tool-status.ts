import { MqError, type Meter, type MeterWindow, type WallMs } from '@raftmq/base';
import { fieldsResponse, jsonResponse } from '@raftmq/protocol';
import { REMOTING_VERSION, type FrameContent } from '@raftmq/rpc';
import { DAY, HOUR, MINUTE } from '../../leader/common/statistics-windows.js';
import { TIMER_RATE_WINDOW } from '../../leader/timers/probe.js';
import { BROKER_WINDOWS, rateOf, type Figure, type Traffic } from '../common/traffic.js';
import { type Call, type Methods, type RemotingServices } from './call.js';

/**
 * Statistics of RocketMQ's thread pools, locks and buffers. RaftMQ has none, but tools fail without
 * the keys.
 */
const ABSENT_STATISTICS = ['send', 'pull', 'litePull', 'ack', 'query']
  .flatMap((pool) =>
    ['Size', 'Capacity', 'HeadWaitTimeMills'].map((figure) => `${pool}ThreadPoolQueue${figure}`),
  )
  .concat('pageCacheLockTimeMills', 'timerReadBehind', 'timerOffsetBehind', 'dispatchMaxBuffer')
  .concat('EndTransactionQueueSize', 'EndTransactionThreadPoolQueueCapacity')
  .concat('remainTransientStoreBufferNumbs', 'startAcceptSendRequestTimeStamp');
/** Statistics that RaftMQ does not measure, but the exporter requires. */
const NOT_MEASURED = {
  putMessageDistributeTime: 'null',
  getMessageEntireTimeMax: 0,
  dispatchBehindBytes: 0,
  remainHowManyDataToFlush: '0 B',
};
const SEND_METHOD = /^(Remoting\.SEND_(BATCH_)?MESSAGE|SendMessage)/;

type MeterOf = (traffic: Traffic, topic: string, group: string) => Meter | undefined;

const ofTopic: MeterOf = (traffic, topic) => traffic.topic(topic)?.sent;
const ofReader: MeterOf = (traffic, topic, group) => traffic.reader(topic, group)?.received;

/** RocketMQ's statistics by name. The key is `topic`, `topic@group` or the cluster name. */
const STATISTICS = new Map<string, readonly [MeterOf, Figure]>([
  ['TOPIC_PUT_NUMS', [ofTopic, 'messages']],
  ['TOPIC_PUT_SIZE', [ofTopic, 'sizeBytes']],
  ['GROUP_GET_NUMS', [ofReader, 'messages']],
  ['GROUP_GET_SIZE', [ofReader, 'sizeBytes']],
  [
    'SNDBCK_PUT_NUMS',
    [(traffic, topic, group) => traffic.reader(topic, group)?.sentBack, 'messages'],
  ],
  ['BROKER_PUT_NUMS', [({ sent }) => sent, 'messages']],
  ['BROKER_GET_NUMS', [({ received }) => received, 'messages']],
]);

/** Admin requests for the statistics and replication status of one replica. */
export const statusMethods: Methods = {
  GET_BROKER_RUNTIME_INFO: { here: runtimeInfo },
  VIEW_BROKER_STATS_DATA: { here: statistics },
  GET_BROKER_HA_STATUS: { here: haStatus },
};

/** RocketMQ counts half and delayed messages under the system topics that hold them. */
function waitingMeter({ messaging }: RemotingServices, topic: string): Meter | undefined {
  if (topic === 'RMQ_SYS_TRANS_HALF_TOPIC') return messaging.transactions.probe.storedRate;
  return topic === 'SCHEDULE_TOPIC_XXXX' ? messaging.timers.probe.putRate : undefined;
}

function statistics(services: RemotingServices, { fields }: Call): FrameContent {
  const { probe, clock } = services;
  const name = fields.label('statsName');
  const key = fields.text('statsKey');
  const [topic = '', group = ''] = key.split('@', 2);
  const [meterOf, figure] = STATISTICS.get(name) ?? [];
  const waiting = name === 'TOPIC_PUT_NUMS' ? waitingMeter(services, topic) : undefined;
  const meter = waiting ?? meterOf?.(probe.traffic, topic, group);
  // Tools match the beginning of this text.
  if (meter === undefined || figure === undefined || meter.calls === 0)
    throw new MqError(
      'PRECONDITION_FAILED',
      `The stats <${name}> <${key}> not exist: this replica has recorded no such traffic`,
    );
  const nowMs = waiting === undefined ? clock.wallMs() : services.messaging.groupTime.nowMs;
  const show = (window: MeterWindow): object => {
    const { calls, seconds, [figure]: sum } = meter.within(window, nowMs);
    return { sum, tps: sum / seconds, avgpt: calls === 0 ? 0 : sum / calls };
  };
  return jsonResponse({ statsMinute: show(MINUTE), statsHour: show(HOUR), statsDay: show(DAY) });
}

async function runtimeInfo(services: RemotingServices): Promise<FrameContent> {
  const { probe, clock, messaging, disk, stored, startedAtMs } = services;
  const { timers, groupTime } = messaging;
  const { firstPosition, endPosition, firstMs } = await stored.extent();
  const nowMs = clock.wallMs();
  const sends = [...probe.methods.values()].filter(({ method }) => SEND_METHOD.test(method));
  const { fields: table } = fieldsResponse({
    ...Object.fromEntries(ABSENT_STATISTICS.map((name) => [name, 0])),
    ...NOT_MEASURED,
    ...trafficInfo(probe.traffic, nowMs),
    brokerVersion: REMOTING_VERSION,
    brokerVersionDesc: 'RaftMQ',
    brokerActive: messaging.role.writable,
    bootTimestamp: startedAtMs,
    runtime: runtimeText(Math.max(0, nowMs - startedAtMs)),
    putMessageFailedTimes: messaging.probe.sendsFailed,
    putMessageEntireTimeMax: Math.ceil(Math.max(0, ...sends.map(({ durations }) => durations.max))),
    timerEnqueueTps: rateOf(timers.probe.putRate, TIMER_RATE_WINDOW, groupTime.nowMs),
    timerDequeueTps: rateOf(timers.probe.firedRate, TIMER_RATE_WINDOW, groupTime.nowMs),
    timerCongestNum: timers.pending,
    earliestMessageTimeStamp: Math.floor(
      firstMs === null ? nowMs : services.messaging.clockCorrections.toWallMs(firstMs),
    ),
    commitLogMinOffset: firstPosition,
    commitLogMaxOffset: endPosition,
    commitLogDiskRatio: disk.usedPercent / 100,
    consumeQueueDiskRatio: disk.usedPercent / 100,
    commitLogDirCapacity: `Total : ${gibText(disk.totalBytes)}, Free : ${gibText(disk.freeBytes)}.`,
  });
  return jsonResponse({ table });
}

function trafficInfo(
  { sent, traces, received, missed }: Traffic,
  nowMs: WallMs,
): Record<string, string | number> {
  const rates = (figure: Figure, ...meters: Meter[]): string =>
    BROKER_WINDOWS.map((window) =>
      meters.reduce((sum, meter) => sum + rateOf(meter, window, nowMs, figure), 0).toFixed(2),
    ).join(' ');
  const today = new Date(nowMs);
  const atMidnight = (meter: Meter, daysAgo: number): number => {
    const midnight = new Date(today.getFullYear(), today.getMonth(), today.getDate() - daysAgo);
    return meter.messages - meter.since(midnight.getTime()).messages;
  };
  return {
    putTps: rates('messages', sent),
    getTransferredTps: rates('messages', received),
    // The misspelled key that 4.x tools read.
    getTransferedTps: rates('messages', received),
    getFoundTps: rates('calls', received),
    getMissTps: rates('calls', missed),
    getTotalTps: rates('calls', received, missed),
    msgPutTotalYesterdayMorning: atMidnight(sent, 1) - atMidnight(traces, 1),
    msgPutTotalTodayMorning: atMidnight(sent, 0) - atMidnight(traces, 0),
    msgPutTotalTodayNow: sent.messages - traces.messages,
    msgGetTotalYesterdayMorning: atMidnight(received, 1),
    msgGetTotalTodayMorning: atMidnight(received, 0),
    msgGetTotalTodayNow: received.messages,
    putMessageTimesTotal: sent.messages,
    putMessageSizeTotal: sent.sizeBytes,
    putMessageAverageSize: sent.sizeBytes / Math.max(1, sent.messages),
  };
}

function runtimeText(ms: number): string {
  const rest = new Date(ms);
  return `[ ${Math.floor(ms / DAY.spanMs)} days, ${rest.getUTCHours()} hours, ${rest.getUTCMinutes()} minutes, ${rest.getUTCSeconds()} seconds ]`;
}

function gibText(sizeBytes: number): string {
  return `${(sizeBytes / 2 ** 30).toFixed(1)} GiB`;
}

/** The replication status. Offsets are Raft log indexes; in RocketMQ they are byte positions. */
function haStatus({ raftStatus, addresses, messaging }: RemotingServices): FrameContent {
  const { lastIndex, commitIndex, leaderId, peers, peersConnected } = raftStatus();
  const addressOf = (id: number | null): string => (id === null ? '' : addresses.raft(id));
  const followers = peers
    .filter(({ id }) => peersConnected.includes(id))
    .map(({ id, state, matchIndex, nextIndex }) => ({
      addr: addressOf(id),
      slaveAckOffset: matchIndex,
      diff: lastIndex - matchIndex,
      inSync: state === 'replicate',
      transferFromWhere: nextIndex,
    }));
  return jsonResponse({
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
