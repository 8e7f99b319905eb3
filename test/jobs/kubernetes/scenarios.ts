/* What the Kubernetes test does to an installation. `main.ts` checks the clients after each one. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { type RaftGroupStatus } from '@raftmq/client';
import { BUDGETS } from '../../budgets.js';
import { say } from '../../say.js';
import { FlowLog, QUEUES, reportPauses } from '../../soak/network/flow.js';
import { verdict } from '../../soak/programs.js';
import { Installation, run, until, type Site } from './installation.js';

export interface Scenario {
  /** The scenario deletes all pods of a broker group, which then has no leader for a while. */
  readonly stopsGroups?: true;
  /** No send of either client may fail during the scenario. */
  readonly failsNoSend?: true;
  /** It uses only its own installations. */
  readonly isSeparate?: true;
  /** It prints figures for the guides, and runs only when it is named. */
  readonly isMeasurement?: true;
  readonly run: (main: Installation, site: Site) => Promise<void>;
}

const RELEASE_PODS = 'app.kubernetes.io/name=raftmq';
const SMALL = '--set=broker.groups={broker-a},namesrv.replicas=1,console.enabled=false';
/** Longer than a pod takes to stop, if nothing delays it. */
const HOLD_MS = 30_000;

/** A script that signals the broker. Its pod shares the PID namespace, so the broker is not PID 1. */
function signalBroker(signal: NodeJS.Signals): string {
  return `for (const pid of fs.readdirSync('/proc').filter(Number))
  if (fs.readFileSync('/proc/' + pid + '/cmdline', 'utf8').split('\\0').includes('broker'))
    process.kill(Number(pid), '${signal}');`;
}

/** Runs `work` while no pod can start on the node of `pod`. */
async function withCordon(at: Installation, pod: string, work: () => Promise<void>): Promise<void> {
  const node = await at.field(`pod/${pod}`, '.spec.nodeName');
  await at.kubectl('cordon', node);
  await work().finally(() => at.kubectl('uncordon', node));
}

/** The pod must share its PID namespace. */
async function killPod(at: Installation, pod: string): Promise<void> {
  // The container's end also ends this command.
  await at.kubectl('exec', pod, '--', 'node', '-e', signalBroker('SIGKILL')).catch(() => undefined);
  await at.kubectl('delete', 'pod', pod, '--force', '--grace-period=0');
}

function isTerminating(at: Installation, pod: string): Promise<string> {
  return at.field(`pod/${pod}`, '.metadata.deletionTimestamp');
}

/** Runs `work` with an installation of its own, which is kept if `work` fails. */
async function separately<T>(site: Site, name: string, work: (at: Installation) => Promise<T>) {
  const at = new Installation(site, `raftmq-test-${name}`);
  await at.remove();
  const result = await work(at);
  await at.remove();
  return result;
}

/** Waits until the Node.js consumer of an installation has received all these messages. */
export async function expectReceived(at: Installation, bodies: readonly string[]): Promise<void> {
  assert(bodies.length > 0, 'no message was acknowledged');
  const missing = new Set(bodies);
  await until(`${at.namespace} has delivered every acknowledged message`, async () => {
    for (const { subject } of await at.events('node', 'received')) missing.delete(subject);
    assert.equal(missing.size, 0, `missing: ${[...missing].slice(0, 5).join(', ')}`);
    return true;
  });
}

/** The bodies of the messages that the brokers have acknowledged to both clients. */
export async function acknowledged(at: Installation, sinceMs = 0): Promise<readonly string[]> {
  const events = [...(await at.events('node', 'sent')), ...(await at.events('java', 'sent'))];
  return events.filter(({ atMs }) => atMs >= sinceMs).map(({ subject }) => subject);
}

/** The acknowledged messages that the cluster still stores: a removed broker group took some. */
async function stored(main: Installation): Promise<readonly string[]> {
  const ends = (await main.events('node', 'leaderless')).filter(
    (one) => one.subject === 'broker-c',
  );
  return acknowledged(main, ends.at(-1)?.atMs);
}

/** Replaces every broker and NameServer pod through a change of the pod templates. */
async function rollingUpdate(main: Installation): Promise<void> {
  const uids = async (): Promise<string[]> => {
    const servers = 'raftmq-part in (namesrv,broker-a,broker-b)';
    const path = '-o=jsonpath={.items[*].metadata.uid}';
    return (await main.kubectl('get', 'pods', '-l', servers, path)).split(' ');
  };
  const before = await uids();
  const labels = ['broker', 'namesrv'].map((part) => `${part}.podLabels.update=${Date.now()}`);
  await main.upgrade(`--set-string=${labels.join()}`, '--wait');
  await main.settle();
  const kept = (await uids()).filter((uid) => before.includes(uid));
  assert.deepEqual(kept, [], 'some pods were not replaced');
}

async function pendingPod(main: Installation): Promise<void> {
  await withCordon(main, 'raftmq-broker-a-0', async () => {
    await main.kubectl('delete', 'pod', 'raftmq-broker-a-0');
    await main.upgrade(`--set-string=broker.podLabels.update=${Date.now()}`);
    await until('the update reaches pod 2', () => isTerminating(main, 'raftmq-broker-a-2'));
    await pause(HOLD_MS);
    assert.equal(await main.field('pod/raftmq-broker-a-0', '.status.phase'), 'Pending');
    assert(await isTerminating(main, 'raftmq-broker-a-2'), 'pod 2 was replaced');
    await assert.rejects(
      main.raftmq('broker-a-1', 'raft', 'may-stop', 'broker-a', '2'),
      /must not stop.*member 0 does not respond/,
    );
  });
}

async function brokenSetting(main: Installation): Promise<void> {
  await main.upgrade('--set=broker.settings.noSuchSetting=1');
  for (const group of ['broker-a', 'broker-b'])
    await until(`the last pod of ${group} crashes`, async () =>
      Number(
        await main.field(`pod/raftmq-${group}-2`, '.status.containerStatuses[0].restartCount'),
      ),
    );
  await main.helm('rollback', 'raftmq', '--wait');
}

async function replicas(main: Installation): Promise<void> {
  const expectCount = async (count: number): Promise<void> => {
    for (const group of ['broker-a', 'broker-b'])
      assert.equal((await main.raft(group)).ids.split(',').length, count);
  };
  const uid = await main.field('pod/raftmq-broker-a-1', '.metadata.uid');
  await main.upgrade('--set=broker.replicas=5', '--wait');
  await expectCount(5);
  assert.equal(await main.field('pod/raftmq-broker-a-1', '.metadata.uid'), uid);
  await main.kubectl('delete', 'pod', 'raftmq-broker-a-1');
  await main.settle();
  await main.upgrade('--set=broker.replicas=3', '--wait');
  await main.settle();
  await expectCount(3);
  // The pods return on the volumes of removed replicas.
  await main.helm('rollback', 'raftmq', '--wait');
  await expectCount(5);
  await main.helm('rollback', 'raftmq', '--wait');
  await main.settle();
  await expectCount(3);
}

async function groups(main: Installation): Promise<void> {
  const placement = (): Promise<string> =>
    main.raftmq('broker-a-0', 'topic', 'describe', 'ordered', '--json');
  await assert.rejects(main.upgrade('--set=broker.groups={broker-c}'), /nothing was changed/);
  const startMs = Date.now();
  await main.upgrade('--set=broker.groups={broker-a,broker-b,broker-c}', '--wait');
  assert.match(await placement(), /broker-c/);
  await until('the new broker group takes messages', async () =>
    (await main.events('java', 'sent')).some(
      (one) => one.atMs > startMs && one.detail === 'broker-c',
    ),
  );
  await main.upgrade('--set=broker.groups={broker-a,broker-b}', '--wait');
  await main.settle();
  assert.doesNotMatch(await placement(), /broker-c/);
}

async function drain(main: Installation): Promise<void> {
  const nodes = await main.kubectl('get', 'pods', '-l', RELEASE_PODS, '-o=jsonpath={..nodeName}');
  for (const node of new Set(nodes.split(' '))) {
    // The selector spares the clients, whose output is the record of the test.
    await main
      .kubectl('drain', node, `--pod-selector=${RELEASE_PODS}`, '--timeout=10m')
      .finally(() => main.kubectl('uncordon', node));
  }
}

async function deleteAll(main: Installation): Promise<void> {
  await main.kubectl('delete', 'pods', '-l', RELEASE_PODS, '--timeout=5m');
}

async function storage(main: Installation): Promise<void> {
  const requested = (): Promise<string> =>
    main.field('pvc/data-raftmq-broker-b-2', '.spec.resources.requests.storage');
  await assert.rejects(main.upgrade('--set=broker.storage.size=1Gi'), /cannot shrink/);
  const size = `${Math.max(200, parseInt(await requested()) + 1)}Gi`;
  await main.upgrade(`--set=broker.storage.size=${size}`, '--wait');
  assert.equal(await requested(), size);
  await main.helm('rollback', 'raftmq', '--wait');
}

async function backup(main: Installation, site: Site): Promise<void> {
  await main.startPod('s3', [
    ...['weed', 'server', '-dir=/tmp', '-ip=127.0.0.1', '-ip.bind=0.0.0.0', '-s3'],
    ...['-master.telemetry=false', '-master.volumeSizeLimitMB=256', '-volume.minFreeSpace=0'],
  ]);
  await until('the bucket exists', async () => {
    const shell = ['-n', main.namespace, 'exec', '-i', 's3', '--', 'weed', 'shell'];
    return (await run('kubectl', shell, 's3.bucket.create -name backups\n')).includes('created');
  });
  const endpoint = `http://${await main.field('pod/s3', '.status.podIP')}:8333`;
  const s3 = { endpoint, pathStyle: true, credentialsSecret: 's3' };
  const location = 's3://backups/raftmq';
  const sent = await stored(main);
  await main.upgrade(
    `--set-json=backup=${JSON.stringify({ schedule: '* * * * *', to: location, s3 })}`,
  );
  await until('a scheduled backup succeeds', () =>
    main.field('cronjob/raftmq-backup', '.status.lastSuccessfulTime'),
  );
  await main.upgrade('--set=backup.schedule=');
  await separately(site, 'restored', async (copy) => {
    await copy.install(`--set-json=restore=${JSON.stringify({ from: location, s3 })}`, '--wait');
    await copy.startNode('audit', '--read');
    await expectReceived(copy, sent);
    // The backup names the original's brokers, and both clusters have the same secret.
    await copy.raftmq('broker-a-0', 'topic', 'create', 'only-in-the-copy');
    await pause(HOLD_MS / 2);
    assert.doesNotMatch(await main.raftmq('broker-b-0', 'topic', 'list'), /only-in-the-copy/);
  });
  await main.kubectl('delete', 'pod', 's3');
}

async function mirror(main: Installation, site: Site): Promise<void> {
  await separately(site, 'standby', async (standby) => {
    const source = `mirror.from=raftmq.${main.domain}:8081,mirror.passwordSecret=remote`;
    const sent = await stored(main);
    await standby.install(SMALL, `--set=broker.replicas=1,${source}`, '--wait');
    await standby.startNode('audit', '--read');
    await expectReceived(standby, sent);
  });
}

/** Kills the leader, keeps it down, and returns the longest pause of the Java client. */
async function pauseMsWith(at: Installation, address: string): Promise<number> {
  const values = `broker.remotingRouteAddress=${address},broker.extraPodSpec.shareProcessNamespace=true`;
  await at.install(SMALL, `--set=${values}`, '--wait');
  const pod = `raftmq-broker-a-${(await at.raft('broker-a')).leader}`;
  // The client refreshes its routes every 30 s after its start, so both runs kill at the same phase.
  await at.startJava(50);
  await until('the client sends', async () => (await at.events('java', 'sent')).length > 20);
  let longestMs = 0;
  await withCordon(at, pod, async () => {
    const killedMs = Date.now();
    await killPod(at, pod);
    const times = await until('the client has sent for longer than a route refresh', async () => {
      const all = (await at.events('java', 'sent')).map(({ atMs }) => atMs);
      return all.at(-1)! > killedMs + 40_000 ? all : null;
    });
    const pauses = times.slice(1).map((atMs, i) => (atMs > killedMs ? atMs - times[i]! : 0));
    longestMs = Math.max(...pauses);
    assert.equal(await at.field(`pod/${pod}`, '.status.phase'), 'Pending');
  });
  await at.settle();
  const elections = await at.raftmq('broker-a-0', 'raft', 'elections', '--json');
  say(
    `  ${at.namespace}: ${JSON.parse(elections)
      .elections.map((one: { cause: string }) => one.cause)
      .join(', ')}`,
  );
  await at.startNode('audit', '--read');
  await expectReceived(at, await acknowledged(at));
  return longestMs;
}

async function failover(_: Installation, site: Site): Promise<void> {
  const stableMs = await separately(site, 'stable', (at) => pauseMsWith(at, ''));
  const podsMs = await separately(site, 'pods', (at) => pauseMsWith(at, 'pods'));
  verdict(
    100 * stableMs <= BUDGETS.stableAddressPausePercentMax * podsMs,
    `the Java client paused for ${stableMs} ms with the stable address, and ${podsMs} ms with the pods' addresses`,
  );
}

/** Measures how long Java producers and consumers pause when the leader's pod is killed, and when its node is lost. */
async function pauses(_: Installation, site: Site): Promise<void> {
  const topicsOf = (fault: string) => Array.from({ length: 10 }, (_, i) => `${fault}-${i}`);
  await separately(site, 'pauses', async (at) => {
    const values = 'namesrv.replicas=3,broker.extraPodSpec.shareProcessNamespace=true';
    const provisioned = JSON.stringify(
      ['killed-pod', 'lost-node'].flatMap(topicsOf).map((name) => ({ name, queues: QUEUES })),
    );
    await at.install(
      SMALL,
      `--set=${values}`,
      `--set-json=provisioning.topics=${provisioned}`,
      '--wait',
    );
    /** Waits until all clients send again, and have received what they had sent by then. */
    const recovered = (topics: readonly string[]): Promise<FlowLog> => {
      const nowMs = Date.now();
      return until('all clients send and receive', async () => {
        const log = new FlowLog((await at.kubectl('logs', 'flow')).split('\n'));
        return topics.every((topic) => log.hasRecovered(topic, nowMs)) ? log : null;
      });
    };
    const measure = async (
      fault: string,
      start: (pod: string, node: string) => Promise<unknown>,
    ) => {
      const topics = topicsOf(fault);
      const pod = `raftmq-broker-a-${(await at.raft('broker-a')).leader}`;
      const node = await at.field(`pod/${pod}`, '.spec.nodeName');
      await withCordon(at, pod, async () => {
        // The clients start on another node, evenly spread over the 30 s between two polls of the routes.
        await at.startFlow('3000', '100', ...topics);
        await recovered(topics).then(() => pause(5_000));
        const fromMs = Date.now();
        await start(pod, node);
        await pause(3_000).then(() => recovered(topics));
        const toMs = Date.now();
        const log = await recovered(topics);
        reportPauses(
          `  ${fault}`,
          topics.map((topic) => log.pauses(topic, fromMs, toMs)),
        );
      }).finally(() => site.setLink(node, 'up'));
      await at.settle();
    };
    await measure('killed-pod', (pod) => killPod(at, pod));
    await measure('lost-node', (_, node) => site.setLink(node, 'down'));
  });
}

/** Five replicas do not fit on three nodes. The chart must get out of that without the API. */
async function spread(_: Installation, site: Site): Promise<void> {
  await separately(site, 'spread', async (at) => {
    const values = 'spread=required,broker.replicas=5,jobs.kubernetesApi=false';
    const none = '--set-json=provisioning={"topics":[],"consumerGroups":[],"users":[]}';
    await at.install(SMALL, `--set=${values}`, none);
    await until('three pods run', async () => {
      const phases = await at.kubectl('get', 'pods', '-l', 'raftmq-part=broker-a', '--no-headers');
      return phases.match(/Running/g)?.length === 3;
    });
    await at.upgrade('--set=spread=preferred', '--wait');
    assert.equal((await at.raft('broker-a')).ids, '0,1,2,3,4');
  });
}

/** Waits until `doctor` in this pod asks for nothing but a recovery, and runs that command. */
async function recoverAsAdvised(at: Installation, pod: string): Promise<void> {
  const command = await until('doctor advises a recovery', async () => {
    const output = await at.raftmq(pod, 'doctor').catch((error: Error) => error.message);
    return /To do: run "raftmq (raft recover .*?)"/.exec(output)?.[1];
  });
  say(await at.raftmq(pod, ...command.split(' '), '--yes'));
  await at.settle();
}

/** Every volume returns to a copy that was taken under traffic, a second after the previous one. */
async function snapshots(_: Installation, site: Site): Promise<void> {
  await separately(site, 'snapshots', async (at) => {
    await at.install(SMALL, '--set=broker.extraPodSpec.shareProcessNamespace=true', '--wait');
    const pods = [0, 1, 2].map((position) => `raftmq-broker-a-${position}`);
    const inPod = (pod: string, script: string): Promise<string> =>
      at.kubectl('exec', pod, '-c', 'broker', '--', 'node', '-e', script);
    const data = '/var/lib/raftmq/data';
    // Without the check of inodes, a copy looks like a snapshot of the whole volume.
    for (const stableInodes of [true, false]) {
      await at.upgrade(`--set=broker.settings.stableInodes=${stableInodes}`, '--wait');
      await at.settle();
      await at.startJava(250);
      await until('the client sends', async () => (await at.events('java', 'sent')).length > 20);
      const sent = (await at.events('java', 'sent')).map(({ subject }) => subject);
      const copy = `fs.cpSync('${data}', '${data}.copy', { recursive: true, filter: (path) => !path.includes('lock.') });`;
      for (const pod of pods) {
        await inPod(pod, signalBroker('SIGSTOP') + copy + signalBroker('SIGCONT'));
        await pause(1_000);
      }
      await at.kubectl('delete', 'pod', 'java');
      const restore = `fs.rmSync('${data}', { recursive: true }); fs.renameSync('${data}.copy', '${data}');`;
      await Promise.all(pods.map((pod) => inPod(pod, signalBroker('SIGSTOP') + restore)));
      await Promise.all(pods.map((pod) => killPod(at, pod)));
      if (stableInodes) await recoverAsAdvised(at, 'broker-a-0');
      await at.settle();
      assert.equal((await at.raft('broker-a')).ids, '0,1,2');
      await at.startNode('audit', '--read');
      await expectReceived(at, sent);
      // It would otherwise consume the messages of the next round before the copy.
      await at.kubectl('delete', 'pod', 'node');
    }
  });
}

async function lostMajority(_: Installation, site: Site): Promise<void> {
  await separately(site, 'majority', async (at) => {
    await at.install(SMALL, '--set=broker.replicas=1', '--wait');
    await at.upgrade('--set=broker.replicas=3', '--wait');
    await at.startJava(250);
    await until('the client sends', async () => (await at.events('java', 'sent')).length > 20);
    const sent = (await at.events('java', 'sent')).map(({ subject }) => subject);
    const lost = ['raftmq-broker-a-0', 'raftmq-broker-a-2'];
    await at.kubectl('delete', 'pvc', '--wait=false', ...lost.map((pod) => `data-${pod}`));
    await at.kubectl('delete', 'pod', '--force', '--grace-period=0', ...lost);
    await recoverAsAdvised(at, 'broker-a-1');
    assert.equal((await at.raft('broker-a')).ids, '0,1,2');
    await at.startNode('audit', '--read');
    await expectReceived(at, sent);
  });
}

/** Two replicas and a witness go through an update, a killed leader, and a lost volume of the witness. */
async function witness(_: Installation, site: Site): Promise<void> {
  await separately(site, 'witness', async (at) => {
    const values = 'broker.replicas=2,witness.enabled=true,witness.tlsSecrets.broker-a=witness-tls';
    const mayKill = '--set=broker.extraPodSpec.shareProcessNamespace=true';
    await at.install(SMALL, `--set=${values}`, mayKill, '--wait');
    await at.startJava(250);
    const sends = (): Promise<boolean> => {
      const nowMs = Date.now();
      return until('the client sends', async () =>
        (await at.events('java', 'sent')).some(({ atMs }) => atMs > nowMs),
      );
    };
    const recovers = async (): Promise<void> => {
      await at.settle();
      await until('the witness votes, and both replicas are in sync', async () => {
        const { groups } = JSON.parse(await at.raftmq('broker-a-0', 'raft', 'status', '--json'));
        const { witness: voter, replicas } = groups[0] as RaftGroupStatus;
        return voter?.state === 'active' && voter.soleId < 0 && replicas.every(({ up }) => up);
      });
      await sends();
    };
    await recovers();
    const labels = ['broker', 'witness'].map((part) => `${part}.podLabels.update=1`);
    await at.upgrade(`--set-string=${labels.join()}`, '--wait');
    await recovers();

    const pod = 'raftmq-broker-a-witness-0';
    await at.kubectl('delete', 'pvc', '--wait=false', `data-${pod}`);
    await at.kubectl('delete', 'pod', pod);
    await recovers();

    const leader = `raftmq-broker-a-${(await at.raft('broker-a')).leader}`;
    await withCordon(at, leader, async () => {
      await killPod(at, leader);
      await sends();
    });
    await recovers();
    const sent = (await at.events('java', 'sent')).map(({ subject }) => subject);
    await at.startNode('audit', '--read');
    await expectReceived(at, sent);
    say(`  all ${sent.length} acknowledged messages delivered`);
  });
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'rolling-update': { run: rollingUpdate, failsNoSend: true },
  'pending-pod': { run: pendingPod },
  'broken-setting': { run: brokenSetting },
  replicas: { run: replicas },
  groups: { run: groups },
  drain: { run: drain },
  'delete-all': { run: deleteAll, stopsGroups: true },
  storage: { run: storage },
  backup: { run: backup },
  mirror: { run: mirror },
  failover: { run: failover, isSeparate: true },
  pauses: { run: pauses, isSeparate: true, isMeasurement: true },
  spread: { run: spread, isSeparate: true },
  'lost-majority': { run: lostMajority, isSeparate: true },
  snapshots: { run: snapshots, isSeparate: true },
  witness: { run: witness, isSeparate: true },
};
