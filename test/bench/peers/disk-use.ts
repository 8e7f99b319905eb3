/* The disk space that one system needs per message. It runs in the namespaces of that system. */
import { writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { startClient } from './clients.js';
import { orderEvents } from './order-events.js';
import { writtenBytes } from './processes.js';
import { type Sample } from './results.js';
import { type Row } from './rows.js';
import { IDS, SYSTEMS, type System, type SystemName } from './systems.js';

/** The bodies repeat after this many, which is far beyond any system's compression window. */
const BODIES = 50_000;
const BODIES_FILE = 'bodies.jsonl';
const BATCH = 100;
const MEASURED_PASSES = 8;
/** Longer than RaftMQ's checkpoint interval. */
const STEADY_MS = 6_000;
const STEADY_BYTES = 50_000;

async function steadyBytesPerReplica(system: System): Promise<number> {
  for (let before = Infinity; ; await pause(STEADY_MS)) {
    const bytes = writtenBytes(IDS.map(system.dataDir)) / IDS.length;
    if (Math.abs(bytes - before) < STEADY_BYTES) return bytes;
    before = bytes;
  }
}

/**
 * Measures the growth after the bodies were sent once, so files of a fixed size do not count.
 *
 * @param share of the usual number of messages
 */
export async function measureDiskUse(name: SystemName, row: Row, share: number): Promise<Sample> {
  const system: System = SYSTEMS[name];
  const isCompressed = row.disk === 'compressed';
  const bodies = orderEvents(BODIES);
  writeFileSync(BODIES_FILE, bodies.join('\n'));
  await system.start(false);
  const client = startClient(row.clients[name]!, row.disk);
  await client.create('orders', 1);
  const bytesAfter = async (passes: number): Promise<number> => {
    for (let pass = 0; pass < passes; pass++) await client.store(BODIES_FILE, BATCH);
    await system.finishStoring?.(isCompressed);
    return steadyBytesPerReplica(system);
  };
  const passes = Math.ceil(share * MEASURED_PASSES);
  const before = await bytesAfter(1);
  const grownBytes = (await bytesAfter(passes)) - before;
  if (grownBytes <= 0) throw new Error(`${system.dataDir(0)} did not grow`);
  const messages = passes * BODIES;
  const meanBodyBytes = Math.round(bodies.join('').length / BODIES);
  const [count, size] = [messages, meanBodyBytes].map((n) => n.toLocaleString('en-US'));
  return {
    cell: { diskBytes: Math.round(grownBytes / messages) },
    conditions: `${count} messages with a mean body of ${size} B`,
  };
}
