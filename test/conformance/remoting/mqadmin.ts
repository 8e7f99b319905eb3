/*
 * Runs `Tools.java` against three replicas of RaftMQ and against a master with two slaves of Apache
 * RocketMQ, and returns both outputs. test/jobs/mqadmin.test.ts starts it in Linux namespaces.
 */
import { waitFor } from '@raftmq/base/testing';
import { JARS } from '../../bench/peers/install.js';
import { workIsolated } from '../../bench/peers/isolated.js';
import { rocketMq, SYNC_GROUP } from '../../bench/peers/systems.js';
import { startCluster } from '../../harness/index.js';
import { say } from '../../say.js';
import { remotingJava } from './java.js';

/** Enables in RocketMQ what RaftMQ always has. */
const ALIKE = { traceTopicEnable: true, enablePropertyFilter: true };

async function play(namesrv: string): Promise<readonly string[]> {
  const { lines, ended } = remotingJava(JARS.Reference)(namesrv, 'Tools');
  await ended;
  return lines;
}

async function playBoth(): Promise<(readonly string[])[]> {
  say('starting both clusters');
  // The four JVMs of RocketMQ start faster without the optimizing compiler.
  process.env['JDK_JAVA_OPTIONS'] = '-XX:TieredStopAtLevel=1';
  await rocketMq(SYNC_GROUP.map((broker) => ({ ...broker, ...ALIKE })));
  const cluster = await startCluster({ dev: true });
  // A follower's broker id is its node id plus 1: they are RocketMQ's 1 and 2 while the last replica leads.
  await waitFor(async () => {
    if ((await cluster.leader()).id === 2) return true;
    // The transfer is refused while that replica catches up.
    await cluster.run('raft', 'transfer', 'broker-a', '--to', '2').catch(() => undefined);
    return false;
  }, 'the last replica leads');
  say('mqadmin runs');
  const played = await Promise.all([cluster.nameserver.grpc, '127.0.0.1:9876'].map(play));
  await cluster.stop();
  return played;
}

workIsolated(playBoth);
