/**
 * The commands of mqadmin 5.5.0 on three replicas of RaftMQ, and on a master with two slaves of Apache RocketMQ 5.5.0, after the same
 * scenario. Needs Linux with `unshare` and `ip`, Java 17 and Maven.
 *
 *   npm run build && node .build/test/conformance/remoting/mqadmin.js [--show]
 *
 * `--show` prints what they print. Ends with exit code 0 only when each printed what it should, and both printed the same but for
 * the differences that `mqadmin-differences.ts` lists.
 */
import { waitFor } from '@raftmq/base/testing';
import { DevCluster } from '@raftmq/simulator';
import { install, JARS } from '../../bench/peers/install.js';
import { runIsolated, workIsolated } from '../../bench/peers/isolated.js';
import { rocketMq, SYNC_GROUP } from '../../bench/peers/systems.js';
import { say } from '../../say.js';
import { builtJava, javaWith } from './java.js';
import { DIFFERENCES, unequalLines, type Step } from './mqadmin-differences.js';

/** So that RocketMQ does what RaftMQ always does. */
const ALIKE = { traceTopicEnable: true, enablePropertyFilter: true };

async function play(namesrv: string): Promise<readonly string[]> {
  const { lines, ended } = builtJava(JARS.Remoting)(namesrv, 'Tools');
  await ended;
  return lines;
}

async function playBoth(): Promise<(readonly string[])[]> {
  say('starting both clusters');
  // Its four processes start sooner.
  process.env['JDK_JAVA_OPTIONS'] = '-XX:TieredStopAtLevel=1';
  await rocketMq(SYNC_GROUP.map((broker) => ({ ...broker, ...ALIKE })));
  const cluster = await DevCluster.start();
  // A follower's broker id is its node id plus 1: they are RocketMQ's 1 and 2 while the last replica leads.
  await waitFor(async () => {
    if ((await cluster.leader()).id === 2) return true;
    // Refused while that one catches up.
    await cluster.admin('raft', 'transfer', 'broker-a', '--to', '2').catch(() => undefined);
    return false;
  }, 'the last replica leads');
  say('mqadmin runs');
  const played = await Promise.all([cluster.ready().namesrv.join(';'), '127.0.0.1:9876'].map(play));
  await cluster.stop();
  return played;
}

function stepsOf(printed: readonly string[]): (Step & { readonly fits: boolean })[] {
  const steps: { title: string; fits: boolean; lines: string[] }[] = [];
  for (const line of printed) {
    const [, verdict, title] = /^(OK|FAILED) (.*)/.exec(line) ?? [];
    if (title !== undefined) steps.push({ title, fits: verdict === 'OK', lines: [] });
    else if (line.trim() !== '') steps.at(-1)?.lines.push(line.trim().replace(/\s+/g, ' '));
  }
  return steps;
}

/** Says how each step went. @returns what is wrong */
function check(ourLines: readonly string[], theirLines: readonly string[]): string[] {
  const unfinished = [ourLines, theirLines].filter((lines) => !lines.includes('DONE'));
  if (unfinished.length > 0) return [...unfinished.flat(), 'FAILED: the scenario did not end'];
  const [ours, theirs] = [stepsOf(ourLines), stepsOf(theirLines)];
  const faults: string[] = [];
  const needed = new Set<object>();
  const differing = new Set<string>();
  const commandOf = ({ title }: Step): string => title.split(' ')[0]!;
  ours.forEach((step, i) => {
    const other = theirs[i]!;
    for (const [side, { fits, lines }] of Object.entries({ RaftMQ: step, RocketMQ: other }))
      if (!fits) faults.push(`FAILED ${step.title}: on ${side} it printed`, ...lines);
    const unequal = unequalLines(step, other, DIFFERENCES);
    if (unequal.length > 0)
      faults.push(`FAILED ${step.title}: no reason is listed for`, ...unequal);
    const found = DIFFERENCES.filter((one) => {
      const others = DIFFERENCES.filter((listed) => listed !== one);
      return unequalLines(step, other, others).join() !== unequal.join();
    });
    say(`${unequal.length + found.length === 0 ? 'same   ' : 'differs'} ${step.title}`);
    for (const one of found) {
      say(`          ${one.reason}`);
      needed.add(one);
      differing.add(commandOf(step));
    }
  });
  const commands = new Set(ours.map(commandOf).filter((name) => name !== 'then'));
  say(
    `${commands.size} commands in ${ours.length} steps; ${differing.size} of them with listed differences`,
  );
  const needless = DIFFERENCES.filter((one) => !needed.has(one));
  return [...faults, ...needless.map(({ reason }) => `FAILED: listed, and not found: ${reason}`)];
}

if (process.argv.includes('--isolated')) workIsolated(playBoth);
else {
  install('Remoting');
  javaWith(JARS.Remoting, ['Tools.java']);
  const [ours, theirs] = runIsolated<string[][]>('--isolated');
  if (process.argv.includes('--show')) say(['RAFTMQ', ...ours!, 'ROCKETMQ', ...theirs!].join('\n'));
  const faults = check(ours!, theirs!);
  say(faults.length === 0 ? 'PASSED' : faults.join('\n'));
  process.exitCode = faults.length === 0 ? 0 : 1;
}
