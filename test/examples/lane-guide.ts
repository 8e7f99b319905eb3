/* Runs the commands of the lane guide, with the Spring Boot order service as the group and as its canary. */
import { expect } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { CHECKOUT } from '../checkout.js';
import { startCluster } from '../harness/index.js';
import {
  buildExample,
  checkFirstOrders,
  createTopics,
  runService,
  waitForLines,
} from './order-service.js';

const PAGES = ['operate/lanes.md', 'zh/operate/lanes.md'];
const SERVICE = 'java -jar target/order-service.jar';
/** Each is a line of the guide. */
const COMMANDS = {
  open: 'raftmq lane open warehouse-canary --of warehouse --percent 20',
  canary: `${SERVICE} --warehouse.group=warehouse-canary`,
  describe: 'raftmq lane describe warehouse-canary',
  raise: 'raftmq lane open warehouse-canary --of warehouse --percent 100',
  close: 'raftmq lane close warehouse-canary',
};

type Lines = readonly string[];

const numbersOf = (lines: Lines, pattern: RegExp): number[] =>
  lines.flatMap((line) => pattern.exec(line)?.[1] ?? []).map(Number);
const lastPlaced = (lines: Lines): number =>
  Math.max(...numbersOf(lines, /^\[shop\] order-(\d+) placed/));
const handled = (lines: Lines): number[] => numbersOf(lines, /^\[warehouse\] order-(\d+) /);

export async function testLaneGuide(): Promise<void> {
  const cwd = buildExample({ directory: 'examples/spring-boot', build: ['mvn -q package'] });
  const cluster = await startCluster({ dev: true });
  const addresses = { NAMESRV_ADDR: cluster.nameserver.grpc, RAFTMQ_ENDPOINTS: cluster.endpoints };
  const run = (command: string): Promise<string> => cluster.run(...command.split(' ').slice(1));
  createTopics(addresses);

  await runService(SERVICE, cwd, addresses, async (stable) => {
    await checkFirstOrders(stable);
    await run(COMMANDS.open);
    // Both services place orders with the same numbers, which are the keys that the percentage hashes.
    const firstDivided = lastPlaced(stable) + 2;
    const divided = (lines: Lines): number[] => handled(lines).filter((n) => n >= firstDivided);
    let rejected = 0;
    await runService(COMMANDS.canary, cwd, addresses, async (canary) => {
      await waitFor(() => divided(canary).length >= 2 && divided(stable).length >= 2);
      expect(divided(canary).filter((n) => divided(stable).includes(n))).toEqual([]);
      const comparison = await run(COMMANDS.describe);
      expect(comparison).toMatch(/^warehouse +\S+ +1 [^]*^warehouse-canary +\S+ +1 /m);

      await run(COMMANDS.raise);
      // The warehouse always fails for an order that ends with 3.
      rejected = 10 * Math.ceil((lastPlaced(stable) - 1) / 10) + 3;
      await waitForLines(canary, [`[warehouse] order-${rejected} failed, attempt 3`]);
      expect(handled(stable)).not.toContain(rejected);
    });

    // The canary is stopped, so nobody has consumed this order when the lane closes.
    const waiting = lastPlaced(stable) + 2;
    await waitForLines(stable, [`[shop] order-${waiting} placed`]);
    expect(handled(stable)).not.toContain(waiting);
    await run(COMMANDS.close);
    await waitForLines(stable, [
      `[warehouse] order-${waiting} `,
      `[warehouse] order-${lastPlaced(stable) + 2} `,
      `[support] order-${rejected} is a dead letter`,
    ]);
  });

  for (const page of PAGES)
    expect(readFileSync(join(CHECKOUT, 'docs', page), 'utf8').split('\n')).toEqual(
      expect.arrayContaining(Object.values(COMMANDS)),
    );
}
