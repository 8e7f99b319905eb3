/* The links between the servers of `raftmq chaos`. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { Network } from '../../../chaos/src/machines/network.js';
import { CHECKOUT } from '../../checkout.js';

/** Listens on its first port, and exits with code 0 when it reaches itself through the second. */
const CALL_ITSELF = `
  const net = require('node:net');
  const [port, relayPort] = process.argv.slice(1).map(Number);
  net.createServer((socket) => socket.on('data', () => process.exit(0)).on('close', () => process.exit(3)))
    .listen(port, '127.0.0.1', () => net.connect(relayPort, '127.0.0.1').write('x'));`;

let directory: string;
let network: Network;
let ports: number[];
const [caller, callee] = [{ name: 'caller' }, { name: 'callee' }];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-relay-'));
  network = new Network(join(CHECKOUT, 'packages/cli/bundle/chaos-relay.js'), 1, directory);
  const machine = {
    switches: { divert: (...diverted: number[]) => void (ports = diverted) },
    kill: () => Promise.resolve(),
  };
  const port = await new PortAllocator(loopbackPortIsFree, Math.random).any();
  await network.attach({ ...machine, ...caller, ports: [] });
  await network.attach({ ...machine, ...callee, ports: [port] });
});

afterEach(async () => {
  await network.close();
  rmSync(directory, { recursive: true });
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
