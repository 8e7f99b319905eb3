/**
 * The commands of RocketMQ's mqadmin that RaftMQ answers. Needs Java 11 and Maven.
 *
 *   npm run build && node .build/test/conformance/classic/mqadmin.js [--version 5.5.0] [--show] [--namesrv HOST:PORT]
 *
 * `--show` prints what they print. `--namesrv` expects the same of another cluster with a broker-a, such as one of RocketMQ.
 * Ends with exit code 0 only when each printed what it should.
 */
import { parseArgs } from 'node:util';
import { DevCluster } from '@raftmq/testkit/internal';
import { javaWith } from './java.js';
import { say } from '../../say.js';

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      version: { type: 'string', default: '5.5.0' },
      show: { type: 'boolean', default: false },
      namesrv: { type: 'string' },
    },
  });
  const java = javaWith(values.version);
  const cluster = values.namesrv === undefined ? await DevCluster.start() : null;
  const { lines, ended } = java(values.namesrv ?? cluster!.ready().namesrv.join(';'), 'Tools');
  say(`mqadmin ${values.version} runs, for about a minute`);
  await ended.finally(() => cluster?.stop());
  const commands = (verdict: string): string[] => [
    ...new Set(
      lines.filter((line) => line.startsWith(`${verdict} `)).map((line) => line.split(' ')[1]!),
    ),
  ];
  const ok = lines.includes('DONE') && commands('FAILED').length === 0;
  if (values.show || !ok) say(lines.join('\n'));
  for (const verdict of ['OK', 'FAILED'])
    say(`${commands(verdict).length} ${verdict} ${commands(verdict).join(' ')}`);
  process.exitCode = ok ? 0 : 1;
}

void main();
