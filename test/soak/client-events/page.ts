/* Generates docs/reference/client-events.md from the recorded figures. */
import { code, page, pageHead, table } from '../../../scripts/reference/markdown.js';
import { type Client } from './client.js';
import { PAUSE_MS_MAX, type ClusterEvent } from './event.js';
import { type Exemption } from './exemptions.js';
import { type Figures } from './ledger.js';
import { CLIENTS, EVENTS } from './lists.js';
import { readResults, type Miss, type Origin, type Results } from './results.js';
import {
  FAILING_REPETITIONS,
  judge,
  longestPauseMs,
  REPETITIONS,
  seconds,
  type Verdict,
} from './verdict.js';

interface Cell extends Verdict {
  readonly event: ClusterEvent;
  readonly client: Client;
  readonly figures: Figures & { readonly release: string };
}

const NOT_MEASURED = 'not measured';
const unique = <T>(all: readonly T[]): T[] => [...new Set(all)];
const limitOf = (kind: ClusterEvent['kind']): string => `${PAUSE_MS_MAX[kind] / 1_000} seconds`;

function grid(cells: readonly Cell[], text: (cell: Cell) => string): string {
  const rows = EVENTS.map((event) => [
    event.title,
    ...CLIENTS.map((client) => {
      const cell = cells.find((one) => one.event === event && one.client === client);
      return cell === undefined ? NOT_MEASURED : text(cell);
    }),
  ]);
  return table(['Event', ...CLIENTS.map(({ title }) => title)], rows);
}

function pauseText({ figures, misses, exemptions }: Cell): string {
  const counts = (['lost', 'reordered', 'misplaced'] as const)
    .filter((name) => figures[name] > 0)
    .map((name) => `${figures[name]} ${name}`);
  const text = [seconds(longestPauseMs(figures)), ...counts].join(', ');
  if (misses.length > 0) return `**${text}**`;
  return exemptions.length > 0 ? `${text} †` : text;
}

function summary(cells: readonly Cell[], { misses }: Results): string {
  const missing = cells.filter(({ misses }) => misses.length > 0).length;
  const unmeasured = EVENTS.length * CLIENTS.length - cells.length;
  const sum = (name: 'acknowledged' | 'lost'): string =>
    cells.reduce((total, { figures }) => total + figures[name], 0).toLocaleString('en-US');
  return [
    missing === 0
      ? `In the latest run of each event, all ${cells.length} cells are within their limits.`
      : `**In the latest run of each event, ${missing} of ${cells.length} cells miss a limit.**`,
    `[Every miss](#every-miss) lists all ${misses.length + EARLIER_MISSES.length} that we have published, from these runs and from earlier ones.`,
    ...(unmeasured > 0 ? [`${unmeasured} cells are not measured.`] : []),
    `Of ${sum('acknowledged')} acknowledged messages, a consumer group missed ${sum('lost')}.`,
  ].join(' ');
}

const originText = ({ date, conditions, hasWitnesses, load }: Origin): string =>
  `${date}; ${conditions}${hasWitnesses === true ? '; with a witness' : ''}; load average ${load}`;

/** From runs of all events on one cluster. They were not repeated with the client alone. */
const EARLIER_MISSES = [
  [
    'Password change',
    'Go remoting',
    '3.5 s',
    'The application restarts, and its orderly consumer [waits 3 seconds](remoting.md#client-behavior-to-know) at its start. That no longer counts as a pause.',
  ],
  [
    'Password change',
    'Go SDK',
    '4.4 s',
    'A push consumer drops its queues if it asks for its assignment with the old password, and asks again after 5 seconds.',
  ],
  [
    'Password change',
    'Java remoting',
    '3.3 s',
    "The change ends the registration of a producer. A transaction check that is due waits for the producer's next send or heartbeat.",
  ],
  [
    'NameServer down',
    'Java remoting',
    '5.1 s',
    'The start of an orderly consumer fails if the client selects the stopped NameServer. With two NameServers, that happened twice in a row.',
  ],
  [
    'Killed leader',
    'Go SDK',
    '60.1 s',
    'Probably a [lost response](guarantee-conditions.md#lost-responses). This SDK does not repeat an attempt ID, so a message in such a response stays invisible: for 60 seconds if the killed broker had forwarded the request, and for 5 minutes if it led the queue.',
  ],
];

function missesSection({ misses }: Results): string[] {
  const titleOf = (name: string): string =>
    [...EVENTS, ...CLIENTS].find((one) => one.name === name)?.title ?? name;
  const row = (miss: Miss): string[] => [
    titleOf(miss.event),
    titleOf(miss.client),
    miss.misses.join(', '),
    miss.repetitions.map(({ text, missed }) => (missed ? `**${text}**` : text)).join('; ') ||
      'not repeated',
    originText(miss),
  ];
  const columns = [
    'Event',
    'Client',
    'What missed the limit',
    'With that client alone',
    'Measured',
  ];
  return [
    '## Every miss',
    `A miss stays on this page, even if later runs are within the limits. A missed pause is measured ${REPETITIONS} more times with that client alone. A bold repetition misses the limit too.`,
    ...(misses.length > 0 ? [table(columns, misses.map(row))] : []),
    'Two of these misses have a cause that is now corrected. With more queues, a NameServer gave the new queues to a Go producer before the consumers knew them. With a NameServer down, the test counted 29 messages as lost that were sent before the start of a broadcasting consumer had succeeded.',
    'These misses are from runs that had all events on one cluster, and no repetitions. They depend on the timing of the event.',
    table(['Event', 'Client', 'Seen', 'Cause'], EARLIER_MISSES),
    'Instead of changing a password, you can create a [second user](../operate/users.md), move the application to it one instance at a time, and then delete the first user.',
  ];
}

function exemptionsSection(): string[] {
  const exemptions = unique(CLIENTS.flatMap((client) => client.exemptions ?? []));
  const titles = (all: readonly { title: string }[]) => all.map(({ title }) => title).join(', ');
  const row = (one: Exemption): string[] => [
    titles(CLIENTS.filter((client) => client.exemptions?.includes(one))),
    titles(EVENTS.filter(({ name }) => one.events.includes(name))),
    seconds(one.pauseMsMax) +
      (one.messagesMax ? `, for at most ${one.messagesMax} of its messages` : ''),
    one.reason,
    one.remedy,
  ];
  return [
    '## Pauses that no server can avoid',
    'The cells with † exceed the limit only for these reasons. They have the higher limit that is given here.',
    table(['Client', 'Events', 'Limit', 'Reason', 'What helps'], exemptions.map(row)),
  ];
}

function versionsSection(results: Results, cells: readonly Cell[]): string[] {
  const clients = CLIENTS.map((client) => [
    client.title,
    code(client.name),
    unique(cells.filter((one) => one.client === client).map(({ figures }) => figures.release)).join(
      ', ',
    ) || NOT_MEASURED,
    unique(client.modes).join(', '),
  ]);
  const events = EVENTS.map(({ name, title, description, kind }) => {
    const row = results.rows[name];
    return [`${title}<br>${code(name)}`, kind, description, row ? originText(row) : NOT_MEASURED];
  });
  return [
    '## Clients',
    table(['Client', 'Name', 'Version', 'Consumers'], clients),
    '## Events',
    table(['Event', 'Kind', 'What happens', 'Measured'], events),
  ];
}

const METHOD = `## Method

The cluster is what \`raftmq init\` writes for two broker groups of three replicas, with [floating addresses](../operate/failover.md) and access control. Each host is a network
namespace of one machine, and keeps its data in memory. The leader holds the floating address before each event. The brokers also have \`autoCreateTopic\`,
\`defaultMessageRequestMode: POP\` and \`tlsMode: permissive\`. The Java clients and the Go SDK use TLS. The gRPC SDKs get the two floating addresses as their endpoints; the Node.js SDK gets them as one host name.

Each client has one process, which sends about five messages per second: normal, ordered, delayed and transactional ones. The Java remoting clients also leave some transactions to the
broker's check (\`checked\`). Each producer has its own topic, and repeats a failed send after 200 ms. Simple consumers poll for one second, with an invisible duration of ten seconds.

| Figure | Definition |
|---|---|
| Pause of a producer | The time from the first attempt to send a message until its acknowledgment. For a new client, it includes the start. |
| Pause of a consumer | The time from that first attempt until the first delivery, less the delay of the message. One late message is enough. If the producer's pause exceeds the limit, the time counts from the acknowledgment. |
| Lost | A consumer group had not received an acknowledged message 150 seconds after the last send. |
| Reordered | An ordered message was first delivered after a later one with the same key. That is [allowed](../concepts/guarantees.md#ordered-delayed-and-transactional-messages) only for remoting producers, which select queues, when the number of queues changes. |
| Misplaced | An unordered message was stored on a drained broker group. |
| Repeated | A consumer group received a message again. Delivery is at least once, so this has no limit. |
| Failed calls | A start, send, receive or acknowledgment returned an error to the application, after the client's own retries. This has no limit. |

An application's own restart is no pause, and neither are the 3 seconds for which the orderly consumer of the Go remoting client sleeps at its start.

Each event runs on a new cluster, and includes the repair and the recovery. Each cell is from one run. A pause that depends on a client's timer, such as its
route refresh every 30 seconds, differs between runs. If the load average of a row is above the number of cores, the servers and clients also waited for a processor.

## Run it

You need Linux, root, and the tools of \`.ci/install-tools jobs\`. Each event is [a job](../internals/measurements.md) of the release check, except the password change, which is weekly.
An event fails at once if a message is lost, reordered or misplaced, or if no send succeeds. It fails for a pause if ${FAILING_REPETITIONS} of the ${REPETITIONS} repetitions miss the limit too.

<!-- tested by test/soak/client-events/main.ts -->
\`\`\`sh
npm run soak -- client-events                           # the whole table
npm run soak -- client-events drain --client go-sdk     # one cell
npm run soak -- client-events --checkout ../older       # the servers of another built checkout
npm run soak -- client-events --publish                 # then run: npm run docs:generate
\`\`\`

Every run with the servers of your checkout is recorded, also in a job, unless it crashes before it has figures. \`--publish\` adds all of them to this page: it replaces the rows of the tables, and adds the misses.

To add a client or an event, write one file in \`test/soak/client-events/clients\` or \`events\`, and name it in [lists.ts](../../test/soak/client-events/lists.ts).`;

export function clientEventsPage(results = readResults()): string {
  const cells = EVENTS.flatMap((event) =>
    CLIENTS.flatMap((client): Cell[] => {
      const figures = results.rows[event.name]?.cells[client.name];
      return figures ? [{ event, client, figures, ...judge(client, event, figures) }] : [];
    }),
  );
  return page(
    pageHead(
      'What clients experience in faults and operations',
      '`test/soak/client-events/results.json`',
    ),
    `We run the official RocketMQ clients, unmodified and with default settings, through faults and operations, and measure on the side of the applications.
No message may be lost or reordered, and no producer or consumer may pause for more than ${limitOf('fault')} in a fault, or ${limitOf('operation')} in an operation.`,
    summary(cells, results),
    '## Longest pause',
    "Each cell has the longest pause among the client's producers and consumers, and any lost, reordered or misplaced messages. A bold cell misses a limit.",
    grid(cells, pauseText),
    ...missesSection(results),
    ...exemptionsSection(),
    '## Failed calls and repeated messages',
    'Each cell has the number of failed calls, and then the number of repeated messages.',
    grid(cells, ({ figures }) => `${figures.failedCalls}, ${figures.repeated}`),
    ...versionsSection(results, cells),
    METHOD,
  );
}
