/* `group-reassignment.test.ts` interrupts both commands after each of their steps. */
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { isAlive, startCluster } from '../../harness/index.js';

test('doctor reports a killed join and a killed decommission, and its remedies end them', async () => {
  const cluster = await startCluster({ nameserver: true });
  const { admin } = cluster;
  await cluster.createTopic('orders', 'FIFO');
  await cluster.createTopic('later', 'DELAY');
  for (const name of ['joined', 'never-joined', 'joining', 'leaving', 'waiting', 'staying'])
    await cluster.addGroup(name);
  const kill = async (pid: number): Promise<void> => {
    process.kill(pid, 'SIGKILL');
    await waitFor(() => !isAlive(pid), 'the command has ended');
  };
  /** The commands that `doctor` prints, by the code and the broker group of their finding. */
  const remedies = async (): Promise<Record<string, string[]>> => {
    const lines = (await cluster.transcript('doctor')).matchAll(/(\[\S+-unfinished] \S+) (.*)/g);
    return Object.fromEntries(
      [...lines].map(([, name, text]) => [name, text!.match(/(?<="raftmq )[^"]+/g)]),
    );
  };
  /** Runs a command, during which `doctor` must not report its broker group. */
  const runUnreported = async (command: string): Promise<void> => {
    let outcome: string | undefined;
    void cluster.transcript(command).then((text) => (outcome = text));
    const name = command.split(' ').at(-1)!;
    await waitFor(
      async () =>
        !Object.keys(await remedies())
          .join()
          .includes(name),
      'it begins',
    );
    await waitFor(async () => {
      expect(Object.keys(await remedies()).join()).not.toContain(name);
      return outcome;
    }, `"${command}" ends`);
    expect(outcome).toMatch(/^0 /);
  };
  /** A delayed message keeps the command waiting. @returns its process ID, and a way to let it end */
  const decommission = async (name: string): Promise<[number, () => Promise<unknown>]> => {
    const client = cluster.remoting(cluster.brokers(name)[0]);
    const { fields } = await client.send('later', 'x', { TIMER_DELAY_MS: 3_600_000 });
    const pid = cluster.spawn(['cluster', 'decommission', name]);
    await cluster.eventually(
      `${name} is decommissioning`,
      async () => (await admin.brokerGroups.getState(name)) === 'decommissioning',
    );
    return [
      pid,
      () => client.ok('RECALL_MESSAGE', { topic: 'later', recallHandle: fields['recallHandle']! }),
    ];
  };

  await runUnreported('cluster join joined');
  const [waiting] = await decommission('waiting');
  const [leaving, recall] = await decommission('leaving');
  await kill(leaving);
  await kill((await decommission('staying'))[0]);
  const joining = cluster.spawn(['cluster', 'join', 'joining']);
  await cluster.eventually('the join has added queues', async () =>
    (await admin.topics.describe('orders')).some(({ brokerGroup }) => brokerGroup === 'joining'),
  );
  await kill(joining);

  const printed = await waitFor(async () => {
    const found = await remedies();
    return '[join-unfinished] joining' in found && found;
  }, 'doctor reports the join');
  expect(Object.keys(printed).sort()).toEqual([
    '[decommission-unfinished] leaving',
    '[decommission-unfinished] staying',
    '[join-unfinished] joining',
  ]);
  expect(isAlive(waiting)).toBe(true);

  await recall();
  await Promise.all([
    runUnreported(printed['[join-unfinished] joining']![0]!),
    runUnreported(printed['[decommission-unfinished] staying']![1]!),
  ]);
  await cluster.run(...printed['[decommission-unfinished] leaving']![0]!.split(' '));
  // That command ends with a wait of 35 s, after which an unfinished join would be reported again.
  expect(await remedies()).toEqual({});
  expect(await admin.brokerGroups.getState('leaving')).toBe('left');
  expect(await admin.brokerGroups.getState('staying')).toBe('active');
  const producer = await cluster.producer();
  for (let n = 0; n < 64; n++)
    await producer.send({ topic: 'orders', body: 'x', messageGroup: `${n}` });
  const owners = (await admin.topics.describe('orders')).filter(
    ({ queues }) => queues[0]!.maxOffset > 0,
  );
  expect(owners.map(({ brokerGroup }) => brokerGroup).sort()).toEqual([
    'broker-a',
    'joined',
    'joining',
    'staying',
  ]);
});
