import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { isMqError } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { isCaughtUp, Mirror, type MirrorStatus } from '@raftmq/cli';
import { AdminClient, Producer } from '@raftmq/client';
import { storedBody } from '@raftmq/protocol';
import { LocalGroup, startBroker } from '../local-group.js';

/* Copy cursors across leader changes, restarts and rollbacks. All brokers run in this process. */

let ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.reverse()) await end();
  ends = [];
}, 60_000);

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-mirror-'));
  ends.push(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** A broker with the one-queue topic `t`. */
async function startSingle(dataDir: string) {
  const broker = await startBroker({ dataDir });
  await waitFor(() => broker.role.writable, 'the broker leads');
  const endpoints = `127.0.0.1:${broker.grpcPort}`;
  const admin = new AdminClient({ endpoints });
  await admin.topics.create({ name: 't', type: 'NORMAL', queues: 1, permission: 6 });
  admin.close();
  const producer = new Producer({ endpoints });
  await producer.start();
  let stopping: Promise<unknown> | undefined;
  const stop = (): Promise<unknown> => (stopping ??= producer.close().then(() => broker.stop()));
  ends.push(stop);
  return { endpoints, stop, send: (body: string) => producer.send({ topic: 't', body }) };
}

function mirrorOf(from: { endpoints: string }, to: { endpoints: string }): Mirror {
  const [source, target] = [{ endpoints: from.endpoints }, { endpoints: to.endpoints }];
  const mirror = new Mirror({ name: 'standby', from: source, to: target, topics: [] });
  ends.push(() => mirror.close());
  return mirror;
}

/** Null while a cluster does not respond. */
function tryRound(mirror: Mirror): Promise<MirrorStatus | null> {
  return mirror.round().catch((error: unknown) => {
    if (isMqError(error)) return null;
    throw error;
  });
}

function settle(mirror: Mirror): Promise<MirrorStatus> {
  return waitFor(async () => {
    const status = await tryRound(mirror);
    return status?.isSettled === true ? status : undefined;
  }, 'the mirror settles');
}

async function bodiesAt({ endpoints }: { endpoints: string }): Promise<string[]> {
  const admin = new AdminClient({ endpoints });
  ends.push(() => admin.close());
  const queue = { brokerGroup: 'broker-a', topic: 't', queueId: 0, offset: 0 };
  return (await admin.copies.read(queue)).records.map((record) => storedBody(record).toString());
}

test('two mirrors of one name store each message once, across leader changes and a restart of the standby', async () => {
  const active = await startSingle(temporaryDirectory());
  const standby = await LocalGroup.start({ sendDedupWindowMs: '0' });
  ends.push(() => standby.close());
  const sent: string[] = [];
  let isOver = false;
  const loops = [mirrorOf(active, standby), mirrorOf(active, standby)].map(async (mirror) => {
    while (!isOver) await tryRound(mirror);
  });
  const sendMore = async (): Promise<void> => {
    for (let left = 40; left > 0; left--) await active.send(sent[sent.push(`${sent.length}`) - 1]!);
  };
  try {
    for (let change = 0; change < 3; change++) {
      const leader = await standby.leader();
      await sendMore();
      await Promise.all([sendMore(), standby.stop(leader)]);
      await standby.start(leader);
    }
  } finally {
    isOver = true;
    await Promise.all(loops);
  }
  await settle(mirrorOf(active, standby));
  await Promise.all(LocalGroup.ids.map((id) => standby.stop(id)));
  await Promise.all(LocalGroup.ids.map((id) => standby.start(id)));
  await sendMore();
  expect(await settle(mirrorOf(active, standby))).toMatchObject({ copied: 40, problems: [] });
  expect(await bodiesAt(standby)).toEqual(sent);
}, 120_000);

test('an active cluster that was rolled back is an error, even when its queue has grown again', async () => {
  const [directory, backup] = [temporaryDirectory(), temporaryDirectory()];
  const standby = await startSingle(temporaryDirectory());
  let active = await startSingle(directory);
  await active.send('a');
  await active.stop();
  cpSync(directory, backup, { recursive: true });
  active = await startSingle(directory);
  await active.send('b');
  expect(isCaughtUp(await settle(mirrorOf(active, standby)))).toBe(true);
  await active.stop();

  active = await startSingle(backup);
  // The queue is first shorter than the mirror's progress, then as long, then longer.
  for (const body of ['x', 'y', 'z']) {
    const { problems } = await settle(mirrorOf(active, standby));
    expect(problems).toEqual([expect.stringContaining('as after a restore from a backup')]);
    await active.send(body);
  }
  expect(await bodiesAt(standby)).toEqual(['a', 'b']);
}, 120_000);
