import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Results } from './round.js';
import { scenarios } from './scenarios.js';
import { type Sdk } from './sdk.js';

const PAGE = join(__dirname, '..', '..', '..', 'docs', 'reference', 'compatibility.md');
const NOT_RUN = 'not run here';
const RUN_ON = 'run on';

const HEAD = `# Compatibility

The official RocketMQ clients work with RaftMQ unmodified. This page covers the gRPC (v5) SDKs. For the Java and Go remoting clients, Spring,
\`mqadmin\` and the Dashboard, see [Remoting protocol and RocketMQ tools](remoting.md) and [Topic and group fields](admin-fields.md).

## Connect an SDK

Give a v5 SDK the gRPC address of the brokers, such as \`127.0.0.1:8081\`. There is no proxy.

- The Java, Go and Python SDKs take a list: \`10.0.0.1:8081;10.0.0.2:8081;10.0.0.3:8081\`. With TLS, the Python SDK [takes one address](../operate/tls.md#rocketmq-clients).
- The Node.js and Rust SDKs take one address, not such a list. In production, give them a [load balancer](../operate/load-balancers.md) or a
  Kubernetes Service, so that they can start while a broker is down. (The Rust SDK also parses IP addresses separated by commas.)

## Limitations of the SDKs

- After a broker restarts, the Go SDK gets no transaction checks for up to five minutes, and the Python SDK 5.1.2 for up to ten. Undecided transactions wait.
- A producer of the Node.js SDK 1.0.8 keeps the route of its first send to a topic. Restart it after you add or remove broker groups, or move replicas to other addresses.
- After a power loss or a network partition, that producer keeps using its connection to the unreachable broker. Sends can then wait for the request timeout of 3 seconds before each retry,
  although the broker group has a new leader. Restart the producer, or use a [load balancer](../operate/load-balancers.md) that closes connections to failed brokers.
- The C++ and C# SDKs are not in the test suite. The following was seen in manual runs of the C++ SDK 5.1.0:
  - It skips the first step of a retry policy: 2, 7, 15 and 21 seconds become 7, 15 and 21.
  - Its FIFO push consumer retries a failing message of a batch every second, ignores the limit of attempts, and so creates no dead letter. It does the same on RocketMQ 5.5.1.
  - After \`changeInvisibleDuration\`, \`ack\` sends the old receipt handle. RaftMQ accepts it. RocketMQ 5.5.1 responds with OK, but delivers the message again.
  - During \`PushConsumer::shutdown\`, an open poll can take one more message. Another member gets that message after about two minutes.

## Test results

Each cell has the results of two runs against three replicas: the first without faults, and the second with the leader killed halfway.
A dash means that there is no test, not that the feature fails. The Rust SDK has no PushConsumer, recall, namespaces or change of the
invisible duration. The Python, Go and Rust tests of "normal messages" and "several topics" use only SimpleConsumer, and those of "FIFO"
check only the order.

The table is generated, and a test fails when a run differs from it. \`npm run test:integration\` runs the Node.js SDK, \`npm run test:compat\` runs the Java,
Python and Go SDKs, and only \`npm run test:nightly\` runs the Rust SDK. To update a column, run its suite with \`REWRITE=1\`.
`;

/** What the table says about one SDK: the cell of each scenario, by its id. */
export type Column = ReadonlyMap<string, string>;

/** Whether the text above the table equals `HEAD`. */
export function headIsCurrent(): boolean {
  return existsSync(PAGE) && readFileSync(PAGE, 'utf8').startsWith(HEAD);
}

/** The column for the results of a run. */
export function columnOf(sdk: Sdk, calm: Results, killed: Results): Column {
  const word = (results: Results, id: string): string =>
    (results.get(id) ?? ['']).length === 0 ? 'yes' : 'no';
  return new Map(
    scenarios.map(({ id }) => [
      id,
      sdk.scenarios.includes(id) ? `${word(calm, id)}, ${word(killed, id)}` : '-',
    ]),
  );
}

/** The committed column of an SDK; null when the table has none. */
export function readColumn(sdk: Sdk): Column | null {
  const table = readTable();
  const at = table[0]?.indexOf(sdk.column) ?? -1;
  if (at < 0) return null;
  return new Map(
    scenarios.map(({ id, title }) => [id, table.find(([row]) => row === title)?.[at] ?? NOT_RUN]),
  );
}

/** Puts the column of an SDK into the page; the other columns stay as they are. */
export function writeColumn(sdk: Sdk, column: Column): void {
  const old = readTable();
  // A column is identified by its language, so that a new SDK version replaces the old one.
  const isOwn = (name: string): boolean => name.split(' ')[0] === sdk.column.split(' ')[0];
  const columns = (old[0] ?? []).slice(1).map((name) => (isOwn(name) ? sdk.column : name));
  if (!columns.includes(sdk.column)) columns.push(sdk.column);
  const cell = (row: string, name: string): string => {
    const at = old[0]?.indexOf(name) ?? -1;
    return (at < 0 ? undefined : old.find(([first]) => first === row)?.[at]) ?? NOT_RUN;
  };
  const today = new Date().toISOString().slice(0, 10);
  const rows = [
    ['feature', ...columns],
    ['---', ...columns.map(() => '---')],
    ...scenarios.map(({ id, title }) => [
      title,
      ...columns.map((name) => (name === sdk.column ? column.get(id)! : cell(title, name))),
    ]),
    [RUN_ON, ...columns.map((name) => (name === sdk.column ? today : cell(RUN_ON, name)))],
  ];
  writeFileSync(PAGE, `${HEAD}\n${rows.map((row) => `| ${row.join(' | ')} |`).join('\n')}\n`);
}

function readTable(): string[][] {
  if (!existsSync(PAGE)) return [];
  return readFileSync(PAGE, 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('| '))
    .map((line) => line.slice(2, -2).split(' | '));
}
