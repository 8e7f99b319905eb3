import { cpSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { isMqError } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { isCaughtUp, Mirror, type MirrorStatus } from '@raftmq/cli';
import { type AdminClient } from '@raftmq/client';
import { storedBody } from '@raftmq/protocol';
import { autoClose, startCluster, temporaryDirectory } from '../../harness/index.js';

/* The progress of copies across leader changes, restarts and rollbacks. All brokers run in this process. */

/** A broker with the one-queue topic `t`. */
async function startSingle() {
  const cluster = await startCluster();
  await cluster.createTopic('t');
  const producer = await cluster.producer();
  const send = (body: string) => producer.send({ topic: 't', body });
  return { endpoints: cluster.endpoints, admin: cluster.admin, node: cluster.node(), send };
}

function mirrorOf(from: { endpoints: string }, to: { endpoints: string }): Mirror {
  const source = { endpoints: from.endpoints };
  const target = { endpoints: to.endpoints };
  return autoClose(new Mirror({ name: 'standby', from: source, to: target, topics: [] }));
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

async function bodiesAt({ admin }: { admin: AdminClient }): Promise<string[]> {
  const queue = { brokerGroup: 'broker-a', topic: 't', queueId: 0, offset: 0 };
  return (await admin.copies.read(queue)).records.map((record) => storedBody(record).toString());
}

test('two mirrors of one name store each message once, across leader changes and a restart of the standby', async () => {
  const active = await startSingle();
  const standby = await startCluster({ replicas: 3, settings: { sendDedupWindowMs: 0 } });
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
      await Promise.all([sendMore(), leader.stop()]);
      await leader.start();
    }
  } finally {
    isOver = true;
    await Promise.all(loops);
  }
  await settle(mirrorOf(active, standby));
  await Promise.all(standby.brokers().map((node) => node.stop()));
  await Promise.all(standby.brokers().map((node) => node.start()));
  await sendMore();
  expect(await settle(mirrorOf(active, standby))).toMatchObject({ copied: 40, problems: [] });
  expect(await bodiesAt(standby)).toEqual(sent);
});

test.each(['another', 'the same'])(
  'a rollback of the active cluster is an error, even with a new message at %s position',
  async (position) => {
    const backup = temporaryDirectory();
    const standby = await startSingle();
    const active = await startSingle();
    await active.send('a');
    await active.node.stop();
    cpSync(active.node.dataDir, backup, { recursive: true });
    await active.node.restart();
    await active.send('b');
    expect(isCaughtUp(await settle(mirrorOf(active, standby)))).toBe(true);
    await active.node.stop();

    await active.node.restart({ dataDir: backup });
    // A mirror writes to the log, which moves the next message.
    if (position === 'the same') await active.send('w');
    // The queue is first shorter than the mirror's progress, then as long, then longer.
    for (const body of ['x', 'y', 'z']) {
      const { problems } = await settle(mirrorOf(active, standby));
      expect(problems).toEqual([expect.stringContaining('as after a restore from a backup')]);
      await active.send(body);
    }
    expect(await bodiesAt(standby)).toEqual(['a', 'b']);
  },
);
