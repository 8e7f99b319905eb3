/*
 * Runs RocketMQ's example programs and a rocketmq-streams job against three replicas, and prints
 * `OK` or `FAILED` for each.
 * Many of the programs connect to port 9876, so test/jobs/rocketmq-examples.test.ts starts this
 * one in Linux namespaces.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { TEMPLATE_QUEUES, type RequestName } from '@raftmq/protocol';
import { workIsolated } from '../../bench/peers/isolated.js';
import { raftMq } from '../../bench/peers/systems.js';
import { TestRemotingClient, type Fields } from '../../harness/remoting-client.js';
import { say } from '../../say.js';
import { STEPS, STREAMS_JOB, type Step } from './example-steps.js';
import { examplesJava, type Running } from './java.js';

const NAMESRV = '127.0.0.1:9876';
const BROKER = '127.0.0.1:10911';
const STEP_TIMEOUT_MS = 150_000;

/** The total of an offset over all queues that an auto-created topic can have. */
async function totalOffset(request: RequestName, fields: Fields): Promise<number> {
  const client = new TestRemotingClient(BROKER);
  let total = 0;
  try {
    for (let queueId = 0; queueId < TEMPLATE_QUEUES; queueId++)
      total += Number((await client.call(request, { ...fields, queueId })).fields['offset'] ?? 0);
    return total;
  } finally {
    client.socket.destroy();
  }
}

/** @returns what the step has not achieved yet; null if nothing */
async function missing({ prints, stored, consumed }: Step, output: string): Promise<string | null> {
  if (prints !== undefined) {
    const { size } = new Set(output.match(new RegExp(prints[0], 'g')));
    if (size < prints[1]) return `${size} matches of ${String(prints[0])}`;
  }
  if (stored !== undefined) {
    const count = await totalOffset('GET_MAX_OFFSET', { topic: stored[0] });
    if (count < stored[1]) return `${count} messages stored`;
  }
  if (consumed !== undefined) {
    const [consumerGroup, topic, wanted] = consumed;
    const count = await totalOffset('QUERY_CONSUMER_OFFSET', { consumerGroup, topic });
    if (count < wanted) return `${count} messages consumed`;
  }
  return null;
}

async function check(
  step: Step,
  { lines }: Running,
  start: (example: string) => Running,
): Promise<void> {
  let lack: string | null = null;
  const isDone = async (): Promise<boolean> => {
    await (step.input === undefined ? sleep(300) : start(step.input).ended);
    return (lack = await missing(step, lines.join('\n'))) === null;
  };
  await waitFor(isDone, 'the step has ended', STEP_TIMEOUT_MS).catch((error: unknown) => {
    throw new Error(`only ${lack}: ${errorText(error)}`);
  });
  const unwanted = lines.find((line) => step.never?.test(line));
  if (unwanted !== undefined) throw new Error(`the program printed ${unwanted}`);
}

async function runAll(): Promise<boolean> {
  await raftMq();
  // Broadcasting consumers keep their offsets in files, so each run has its own directory.
  const examples = examplesJava('examples', process.cwd());
  const streams = examplesJava('streams', process.cwd());
  const start = (example: string): Running =>
    examples(NAMESRV, ...`org.apache.rocketmq.example.${example}`.split(' '));
  for (const step of STEPS) {
    const program =
      step.program === STREAMS_JOB ? streams(NAMESRV, STREAMS_JOB, 'words') : start(step.program);
    try {
      await check(step, program, start);
      say(`OK ${step.program}`);
    } catch (error) {
      say(`FAILED ${step.program}: ${errorText(error)}`);
      for (const line of program.lines.slice(-15)) say(line.slice(0, 300));
    }
    if (step.staysUp) continue;
    program.kill();
    await program.ended;
  }
  return true;
}

workIsolated(runAll);
