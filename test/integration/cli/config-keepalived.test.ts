/* `raftmq config keepalived`, for the loopback interface of Linux. */
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { raftmq } from '../../harness/commands.js';
import { temporaryDirectory } from '../../harness/index.js';

const HOSTS = '127.0.0.2,127.0.0.1';
const FLOATING = 'floatingAddress=127.0.0.100';

async function written(
  keys: string,
  hosts: string,
): Promise<{ code: number; stderr: string; directory: string }> {
  const file = join(temporaryDirectory(), 'broker.conf');
  const directory = `${file}.d`;
  writeFileSync(file, `join=true nodeId=1 bindAddress=0.0.0.0 ${keys}`.replaceAll(' ', '\n'));
  const args = ['config', 'keepalived', file, '--hosts', hosts, '--dir', directory];
  return { ...(await raftmq(args)), directory };
}

test('the files have the interface, the other hosts and the ports of this replica', async () => {
  const { code, directory } = await written(`${FLOATING} listenPort=20911 metricsPort=6000`, HOSTS);
  expect(code).toBe(0);
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8');
  expect(read('keepalived.conf')).toMatch(
    /script_user nobody.*interface lo.*priority 149.*peer {\s+127\.0\.0\.2\s+}.*127\.0\.0\.100\/8/s,
  );
  expect(read('keepalived.conf')).toContain(`${directory}/check-broker.sh runs 127.0.0.2"`);
  expect(read('check-broker.sh')).toMatch(/127\.0\.0\.1\/6000 .*for port in 20911 6000;/s);
  expect(read('raftmq-keepalived.service')).toContain(`${directory}/keepalived.conf`);
  expect(statSync(join(directory, 'check-broker.sh')).mode & 0o777).toBe(0o644);
});

test.each([
  ['', HOSTS, 'has no IPv4 floatingAddress'],
  [`${FLOATING} metricsPort=0`, HOSTS, 'needs a fixed port'],
  [FLOATING, '127.0.0.1', 'addresses of all replicas'],
  [FLOATING, '240.0.0.1,240.0.0.2', 'run the command on each of those hosts'],
  ['floatingAddress=192.0.2.1', HOSTS, '192.0.2.1 is not in the subnet'],
])('with "%s" and the hosts %s, nothing is written: %s', async (keys, hosts, reason) => {
  const { code, stderr, directory } = await written(keys, hosts);
  expect([code, stderr]).toEqual([2, expect.stringContaining(reason)]);
  expect(existsSync(directory)).toBe(false);
});
