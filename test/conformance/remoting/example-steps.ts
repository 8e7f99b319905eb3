/*
 * The programs of rocketmq-example 5.5.0 in the order in which examples.ts runs them, and what each
 * must achieve. A consumer reads what the producers before it have sent.
 *
 * Left out: the benchmark programs that rocketmq-benchmarks.test.ts runs, and the package `lmq`,
 * which needs light message queues. RocketMQ has them off by default, and RaftMQ has none.
 */

export interface Step {
  /** A class below `org.apache.rocketmq.example` and its arguments, or {@link STREAMS_JOB}. */
  readonly program: string;
  /** The output has this many different matches of the pattern. */
  readonly prints?: readonly [pattern: RegExp, count: number];
  /** The output never matches this. */
  readonly never?: RegExp;
  /** The topic has at least this many messages. */
  readonly stored?: readonly [topic: string, count: number];
  /** The offsets of the group add up to at least this. */
  readonly consumed?: readonly [group: string, topic: string, count: number];
  /** An example that runs repeatedly during the step, for a program that skips older messages. */
  readonly input?: string;
  /** The program runs until all steps have ended. */
  readonly staysUp?: true;
}

export const STREAMS_JOB = 'CountWords';

const WORDS_PRODUCER = 'operation.Producer -g p -t words -a a -k key -c 20';
const SENT = /SEND_OK, msgId=\w+/;
const RECEIVED = /UNIQ_KEY=\w+/;
const REPLIED = /request to <RequestTopic> cost/;

export const STEPS: readonly Step[] = [
  // Its messages are due in two minutes.
  {
    program: 'benchmark.timer.TimerProducer -tc 1 -st 2 -mt 10',
    prints: [/Start sending/, 1],
    staysUp: true,
  },

  { program: 'quickstart.Producer', prints: [SENT, 1_000] },
  { program: 'quickstart.Consumer', prints: [RECEIVED, 1_000] },
  { program: 'broadcast.PushConsumer', prints: [RECEIVED, 1_000] },
  {
    program: 'simple.PopConsumer',
    prints: [RECEIVED, 1_000],
    consumed: ['CID_JODIE_1', 'TopicTest', 1_000],
  },
  { program: 'simple.LitePullConsumerSubscribe', prints: [RECEIVED, 1_000] },
  { program: 'simple.LitePullConsumerAssign', prints: [RECEIVED, 490] },
  { program: 'operation.Producer -g p -t TopicTest1 -a TagB -k key -c 20', prints: [SENT, 20] },
  {
    program: 'operation.Consumer -g operation -t TopicTest1 -s TagB -f false',
    prints: [RECEIVED, 20],
  },
  { program: 'simple.LitePullConsumerAssignWithSubExpression', prints: [RECEIVED, 500] },
  { program: 'simple.PullScheduleService', consumed: ['GroupName1', 'TopicTest', 1_000] },
  {
    program: 'simple.PullConsumer',
    consumed: ['please_rename_unique_group_name_5', 'TopicTest', 1_000],
  },
  { program: 'ordermessage.Producer', prints: [SENT, 100] },
  { program: 'ordermessage.Consumer', prints: [RECEIVED, 20] },

  { program: 'simple.Producer', prints: [SENT, 128] },
  {
    program: 'simple.PushConsumer',
    prints: [RECEIVED, 128],
    consumed: ['CID_JODIE_1', 'TopicTest', 1_128],
  },
  { program: 'simple.OnewayProducer', stored: ['TopicTest', 1_228] },
  { program: 'simple.AsyncProducer', prints: [/ OK \w+/, 100] },
  { program: 'simple.AclClient', prints: [/SEND_OK, msgId=\w+|UNIQ_KEY=\w+/, 128 + 356] },

  {
    program: 'tracemessage.TraceProducer',
    prints: [SENT, 128],
    stored: ['RMQ_SYS_TRACE_TOPIC', 1],
  },
  { program: 'tracemessage.TracePushConsumer', prints: [RECEIVED, 1_484] },
  { program: 'tracemessage.OpenTracingProducer', prints: [SENT, 1] },
  {
    program: 'tracemessage.OpenTracingTransactionProducer',
    prints: [SENT, 1],
    stored: ['TopicTest', 1_486],
  },
  { program: 'tracemessage.OpenTracingPushConsumer', prints: [RECEIVED, 358] },

  { program: 'batch.SimpleBatchProducer', stored: ['BatchTest', 3] },
  { program: 'batch.SplitBatchProducer', stored: ['BatchTest', 100_003] },
  { program: 'filter.TagFilterProducer', prints: [SENT, 60] },
  { program: 'filter.TagFilterConsumer', prints: [RECEIVED, 40], never: /TAGS=TagB/ },
  { program: 'filter.SqlFilterProducer', prints: [SENT, 10] },
  { program: 'filter.SqlFilterConsumer', prints: [RECEIVED, 3], never: /TAGS=TagC|\ba=[4-9]/ },
  { program: 'namespace.ProducerWithNamespace', prints: [/misId is:\w+/, 100] },
  { program: 'namespace.PushConsumerWithNamespace', prints: [/MsgId is:\w+/, 100] },
  { program: 'namespace.PullConsumerWithNamespace', prints: [/msgId is:\w+/, 25] },
  { program: 'schedule.ScheduledMessageProducer', stored: ['TestTopic', 100] },
  { program: 'schedule.ScheduledMessageConsumer', prints: [/msgId=\w+/, 100] },
  { program: 'schedule.TimerMessageProducer', prints: [SENT, 10], stored: ['TimerTopic', 10] },
  { program: 'schedule.TimerMessageConsumer', prints: [/msgId=\w+/, 10] },
  // Three of its ten transactions commit, when they are checked.
  { program: 'transaction.TransactionProducer', prints: [SENT, 10], stored: ['TopicTest1234', 3] },

  // The responder needs the topic.
  { program: 'operation.Producer -g p -t RequestTopic -a a -k key -c 1', prints: [SENT, 1] },
  { program: 'rpc.ResponseConsumer', prints: [/handle message/, 1], staysUp: true },
  { program: 'rpc.RequestProducer', prints: [REPLIED, 1] },
  { program: 'rpc.AsyncRequestProducer', prints: [REPLIED, 1] },

  { program: 'openmessaging.SimpleProducer', stored: ['OMS_HELLO_TOPIC', 3] },
  { program: 'openmessaging.SimplePushConsumer', prints: [/Received one message: \w+/, 3] },
  { program: 'openmessaging.SimplePullConsumer', prints: [/Received one message: \w+/, 1] },

  { program: WORDS_PRODUCER, prints: [SENT, 20] },
  {
    program: STREAMS_JOB,
    input: WORDS_PRODUCER,
    prints: [/key=Hello, value=([1-9]|1\d|20)\)/, 20],
  },

  {
    program: 'benchmark.timer.TimerConsumer',
    consumed: ['benchmark_consumer', 'BenchmarkTest', 20],
  },
];
