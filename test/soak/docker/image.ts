import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '@raftmq/base';
import { CHECKOUT } from '../../checkout.js';
import { verdict } from '../programs.js';
import { docker } from './containers.js';

const APACHE_CONF = '/home/rocketmq/rocketmq-5.3.2/conf';
const LEGACY_CONF = '/opt/rocketmq-4.4.0/conf';
const PRINT = 'sh mqbroker -c ../conf/broker.conf -m';
/** The directories in which broker.conf is mounted, the command, and a part of its output. */
const CASES: readonly (readonly [string[], string[], string])[] = [
  [[APACHE_CONF], PRINT.split(' '), 'brokerName=mounted'],
  [[LEGACY_CONF], ['sh', '-c', PRINT], 'brokerName=mounted'],
  [[APACHE_CONF, LEGACY_CONF], PRINT.split(' '), '../conf can mean'],
  [['/etc/rocketmq'], PRINT.split(' '), 'nothing is mounted'],
  [[APACHE_CONF], ['sh', '-c', 'cd .. && mqbroker -c conf/broker.conf -m'], 'cannot read'],
  [[], ['mqadmin', 'topicList'], 'raftmq topic list'],
  [[], ['tools.sh', '-h'], 'quickstart.Producer'],
];

/** Checks the image's native binaries, and the command lines of RocketMQ's image. */
export async function checkImage(image: string): Promise<void> {
  const run = (...args: string[]): Promise<string> => docker('run', '--rm', '--read-only', ...args);
  const list = "find /opt/raftmq -type f -path '*/prebuilds/*' -printf '%f\\n' | sort";
  const binaries = await run(image, 'sh', '-c', list);
  verdict(binaries === 'rocksdb-native.node', `prebuilt binaries: ${binaries}`);

  const file = join(CHECKOUT, '.build', 'mounted-broker.conf');
  writeFileSync(file, 'brokerName=mounted\n');
  for (const [directories, command, expected] of CASES) {
    const mounts = directories.map((directory) => `--volume=${file}:${directory}/broker.conf:ro`);
    const printed = await run(...mounts, image, ...command).catch(errorText);
    const holds = printed.includes(expected);
    verdict(holds, `${command.join(' ')}: ${holds ? expected : printed}`);
  }
}
