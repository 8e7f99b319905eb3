/* The links between the servers of `raftmq chaos`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeEach, expect, test } from '@jest/globals';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { Network } from '../../../chaos/src/machines/network.js';
import { CHECKOUT } from '../../checkout.js';
import { autoClose, temporaryDirectory } from '../../harness/index.js';

/** Listens on its first port, and exits with code 0 when it reaches itself through the second. */
const CALL_ITSELF = `
  const net = require('node:net');
  const [port, relayPort] = process.argv.slice(1).map(Number);
  net.createServer((socket) => socket.on('data', () => process.exit(0)).on('close', () => process.exit(3)))
    .listen(port, '127.0.0.1', () => net.connect(relayPort, '127.0.0.1').write('x'));`;

let network: Network;
let ports: number[];
const caller = { name: 'caller' };
const callee = { name: 'callee' };

beforeEach(async () => {
  const program = join(CHECKOUT, 'packages/cli/bundle/chaos-relay.js');
  network = autoClose(new Network(program, 1, temporaryDirectory()));
  const machine = {
    switches: { divert: (...diverted: number[]) => void (ports = diverted) },
    kill: () => Promise.resolve(),
  };
  const port = await new PortAllocator(loopbackPortIsFree, Math.random).any();
  await network.attach({ ...machine, ...caller, ports: [] });
  await network.attach({ ...machine, ...callee, ports: [port] });
});

/** Blocks this process, as the checkers block the test runner. */
const callWhileBlocked = (): number | null =>
  spawnSync(process.execPath, ['-e', CALL_ITSELF, ...ports.map(String)], { timeout: 120_000 })
    .status;

test('a link carries data while the test runner is blocked', async () => {
  expect(callWhileBlocked()).toBe(0);
  expect(await network.heal()).toBe(0);
});

test('a fault is in effect from set until heal, which counts its packets once', async () => {
  await network.set([[caller, callee]], { resets: 1 });
  expect(callWhileBlocked()).toBe(3);
  expect(await network.heal()).toBe(1);
  expect(callWhileBlocked()).toBe(0);
  expect(await network.heal()).toBe(0);
});

test('a call fails when the relay has exited', async () => {
  await network.close();
  await expect(network.heal()).rejects.toThrow('has exited');
});
