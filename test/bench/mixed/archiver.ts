/*
 * Measures the archiver by one job of a known size. Its rate would not do: the metrics count only
 * completed jobs, and a job that follows saturating producers can outlast the turn.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { type Cluster, type ClusterNode, type Settings } from '../../harness/index.js';
import { isOver, type Turn } from './turn.js';

export const ARCHIVER_SETTINGS: Settings = { archiveAfterMs: 1_000 };

const JOB_BYTES = 2 * 1024 * 1024;
const BODY_BYTES = 1_024;
/** A job starts when its first message is 1.75 times `archiveAfterMs` old, and so under load. */
const LEAD_MS = 1_500;
const SCRAPE_INTERVAL_MS = 500;

/** Stores the messages of the job, which cannot be compressed. Start the load when this resolves. */
export async function prepareArchiveJob(cluster: Cluster, topic: string): Promise<void> {
  await cluster.createTopic(topic);
  const producer = await cluster.producer();
  const length = JOB_BYTES / BODY_BYTES;
  const messages = Array.from({ length }, () => ({ topic, body: randomBytes(BODY_BYTES) }));
  await Promise.all([pause(LEAD_MS), ...messages.map((message) => producer.send(message))]);
  await producer.close();
}

/** @returns the duration of the prepared job in milliseconds; Infinity if it does not end under load */
export async function archiveJobMs(leader: ClusterNode, turn: Turn): Promise<number> {
  const totals = async (): Promise<{ bytes: number; seconds: number }> => {
    const { body } = await leader.get('/metrics');
    const valueOf = (name: string): number =>
      Number(new RegExp(`^${name}\\S* (.+)`, 'm').exec(body)?.[1]);
    return {
      bytes: valueOf('raftmq_archive_written_bytes_total'),
      seconds: valueOf('raftmq_archive_job_seconds_total'),
    };
  };
  const before = await totals();
  while (!isOver(turn)) {
    const { bytes, seconds } = await totals();
    if (bytes - before.bytes >= JOB_BYTES) return 1_000 * (seconds - before.seconds);
    await pause(SCRAPE_INTERVAL_MS);
  }
  return Infinity;
}
