/* The allowed differences between mqadmin's output for RaftMQ and for RocketMQ, with reasons. */

/** What one step of `Tools.java` has printed, without empty lines and with single spaces. */
export interface Step {
  readonly title: string;
  readonly lines: readonly string[];
}

export interface Difference {
  /** Matches the titles of the steps. */
  readonly commands: RegExp;
  /** What to remove from each line, on both sides. `other` has the lines of the other side. */
  readonly hidden: RegExp | ((line: string, other: readonly string[]) => boolean);
  readonly reason: string;
}

const ALL = /^/;
const MESSAGES = /^(queryMsgBy|printMsg|consumeMessage)/;

/** Figures that differ between any two runs. Their labels stay. */
const OF_THE_RUN: readonly Omit<Difference, 'reason'>[] = [
  // Ports, client ids, message ids, times.
  { commands: ALL, hidden: /(?<=127\.0\.0\.1:)\d+|\d+#\d+|\b[\dA-F]{32,56}\b/g },
  { commands: ALL, hidden: /\d{4}-\d\d-\d\d [\d:,]+|\b1\d{12}\b|\b20\d{12,15}\b/g },
  // Rates, waits, ages and the disk.
  {
    commands: /^clusterList/,
    hidden: /(?<= |\(|\||,)[\d.]+(?=\(|ms|,\dms)|\d+-\d+(?=\()|\d+ [\d.]+ [\d.]+(?= \w+$)/g,
  },
  {
    commands: /^(statsAll|consumerProgress|consumerStatus|clusterRT)/,
    hidden: /\d+\.\d\d(?= |$)/g,
  },
  { commands: /^queryMsgTraceById/, hidden: /\d+(?=ms)/g },
  {
    commands: /^brokerStatus/,
    hidden: /(?<=^(\w+Tps|\w+Ratio|runtime|commitLogDirCapacity|\w+TimeMax|pageCache\w+) :).*/g,
  },
  { commands: /^sendMsgStatus/, hidden: /(?<=rt=)\d+/g },
  { commands: /^checkMsgSendRT/, hidden: /(?<=true |RT: )[\d.]+$/g },
  { commands: /^export/, hidden: /(?<=mqadmin-)\d+/g },
  // Objects of the client.
  { commands: /^consumerStatus/, hidden: /(\$\$Lambda.*)?@[\da-f]+$/g },
  { commands: /^queryMsgById .* -d /, hidden: /(?<=spentTimeMills=)\d+/g },
];

const nameOf = (line: string): string => line.split(' ')[0]!;
const isAlone = (line: string, other: readonly string[]): boolean =>
  / =( |$)/.test(line) && !other.some((one) => nameOf(one) === nameOf(line));

export const DIFFERENCES: readonly Difference[] = [
  {
    commands: /^(clusterList|brokerStatus)/,
    hidden: /RaftMQ|V5_5_0|^brokerVersion :.*/g,
    reason: 'the version is RaftMQ; its number is there for the exporter',
  },
  {
    commands: /^(getBrokerConfig|getNamesrvConfig)/,
    hidden: (line, other) => isAlone(line, other) || line.startsWith('listenPort'),
    reason: 'each has settings of its own; those that both have are compared',
  },
  {
    commands: /^getBrokerConfig/,
    hidden: /(?<=^(storePathRootDir|bindAddress|maxTransferCountOnMessageInMemory) =).*/g,
    reason: 'the test starts the two brokers with different values',
  },
  {
    commands: /^getBrokerConfig/,
    hidden:
      /(?<=^(diskMaxUsedSpaceRatio|deleteWhen|mappedFileSizeCommitLog|timerMaxDelaySec|recallMessageEnable|flushIntervalCommitLog|shutdownWaitTimeSeconds) =).*/g,
    reason: 'RaftMQ has its own defaults, which docs/reference/settings.md lists',
  },
  {
    commands: /^topicList/,
    hidden:
      /^(rmq_sys_.*|DefaultCluster.*|broker-a|TBW102|BenchmarkTest|OFFSET_MOVED_EVENT|SELF_TEST_TOPIC|SCHEDULE_TOPIC_XXXX)$/gi,
    reason: 'no topics of the system before they are used',
  },
  {
    commands: /^(wipe|add)WritePerm/,
    hidden: /(?<=OK, )\d+/g,
    reason: 'no topics of the system are counted',
  },
  {
    commands: /^haStatus/,
    hidden: /(?<=^#MasterCommitLogMaxOffset) \d+|(?<=^127\S+) \d+ \d+ [\d.]+|(?<=OK) \d+$/g,
    reason: 'offsets count entries of the log, not bytes; the rate is not measured',
  },
  {
    commands: /^queryCq/,
    hidden: /(?<=physicOffset=|physicSize=)\d+/g,
    reason: 'positions and sizes are those of the log of RaftMQ',
  },
  {
    commands: MESSAGES,
    hidden: /(?<=CommitLog Offset: |commitLogOffset=|storeSize=|key7@\w*@)\d+/g,
    reason: 'the log has commands between the messages, and these have fewer properties',
  },
  {
    commands: MESSAGES,
    hidden: /(CLUSTER=DefaultCluster|WAIT=true|TRACE_ON=true), /g,
    reason: 'CLUSTER is stored only with requests, WAIT and TRACE_ON never',
  },
  {
    commands: /^(printMsg|consumeMessage)/,
    hidden: /(?<=preparedTransactionOffset=)-?\d+/g,
    reason: 'the field preparedTransactionOffset holds a hash of the sender',
  },
  {
    commands: /^brokerStatus/,
    hidden: /(?<=^(commitLogMaxOffset|putMessageSizeTotal|putMessageAverageSize) :).*/g,
    reason: 'sizes of messages are those of their bodies; the log has commands too',
  },
  {
    commands: /^brokerStatus/,
    hidden: /(?<=^(\w+QueueCapacity|remainTransient\w+) ?:).*/g,
    reason: 'there are no thread pools and write buffers: 0',
  },
  {
    commands: /^brokerStatus/,
    hidden: /^putLatency.*|(?<=^putMessageDistributeTime :).*/g,
    reason: 'durations are in the metric raftmq_rpc_request_seconds',
  },
  {
    commands: /^brokerStatus/,
    hidden: /^(commitLogDiskRatio_|getTransferedTps).*/g,
    reason: 'no line for each directory; one more rate, as version 4 spells it',
  },
];

/** The lines that only one side printed, prefixed with its name. Line order is ignored. */
export function unequalLines(ours: Step, theirs: Step, allowed: readonly Difference[]): string[] {
  const rules = [...OF_THE_RUN, ...allowed].filter(({ commands }) => commands.test(ours.title));
  const shown = ({ lines }: Step, other: Step): string[] =>
    lines
      .map((line) =>
        rules.reduce((left, { hidden }) => {
          if (hidden instanceof RegExp) return left.replace(hidden, '');
          return hidden(left, other.lines) ? '' : left;
        }, line),
      )
      .filter((line) => line !== '');
  const onlyTheirs = shown(theirs, ours);
  const onlyOurs = shown(ours, theirs).filter((line) => {
    const at = onlyTheirs.indexOf(line);
    return at < 0 || onlyTheirs.splice(at, 1).length === 0;
  });
  return [
    ...onlyOurs.map((line) => `RaftMQ:   ${line}`),
    ...onlyTheirs.map((line) => `RocketMQ: ${line}`),
  ];
}
