/*
 * Runs RocketMQ's benchmark programs and remoting client against RaftMQ, against Apache RocketMQ
 * (with small heaps and with the release's heaps), and against a minimal server. The speed of a
 * shared machine changes within seconds, so all systems stay up and take turns of half a second.
 * Needs 25 minutes and 16 GiB of memory.
 *
 *   npm run bench -- peers-remoting [--rounds 3] [--only WORD] [--write]
 *
 * Needs Linux with `unshare` and `ip`, Java 17 and Maven. `--only` selects the loads whose names
 * contain the word. `--write` updates the table in docs/concepts/benchmarks.md, from which
 * `npm run docs:generate` draws the chart.
 */
import { availableParallelism } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { say } from '../../say.js';
import { serveBare } from './bare-server.js';
import { BEGINNING_MS, Contender, LOADS, TURN_MS, type Tally } from './remoting-turns.js';
import { install } from './install.js';
import { respondIsolated, startIsolated, workIsolated } from './isolated.js';
import { started } from './processes.js';
import { markdownTable, putInto, rounded } from './report.js';
import { raftMq, RELEASED_HEAP, rocketMq, SYNC_GROUP, SYSTEMS } from './systems.js';

/** How long each system runs in a round. */
const ROUND_MS = 10_000;
/** Not counted: the JIT compilers warm up, which takes Java half a minute on two busy cores. */
const WARM_UP_ROUNDS = 3;

/** In the order of their turns. */
const COMPARED = [
  { title: 'RocketMQ, 8 GiB heaps', start: () => rocketMq(SYNC_GROUP, RELEASED_HEAP) },
  { title: 'RaftMQ', start: () => raftMq() },
  { title: 'RocketMQ, 1 GiB heaps', start: () => rocketMq(SYNC_GROUP) },
  { title: 'Minimal server', start: serveBare },
];
const [RELEASED, OURS, SMALL, CEILING] = [0, 1, 2, 3];

interface Question {
  readonly step: 'begin' | 'turn' | 'rest';
  readonly load: string;
}

interface Rate extends Pick<Tally, 'memoryMb' | 'residentMb'> {
  readonly messagesPerSecond: number;
  /** For each message. */
  readonly serversCpuUs: number;
}

/** By load, by the place in {@link COMPARED}, by round. */
type Rates = ReadonlyMap<string, readonly Rate[][]>;

async function serve(place: number): Promise<never> {
  const servers = await started(COMPARED[place]!.start);
  if (place === CEILING) servers.push(String(process.pid));
  // Idle, RocketMQ uses a quarter of a core and RaftMQ a thirtieth. RaftMQ is not paused,
  // because its replicas would elect a leader in each turn.
  const contender = new Contender(servers, place === RELEASED || place === SMALL);
  await contender.prepare();
  return respondIsolated(
    async ({ step, load }: Question) => (await contender[step](LOADS[load]!)) ?? null,
  );
}

function rateBetween(before: Tally, after: Tally): Rate {
  const messages = after.messages - before.messages;
  return {
    messagesPerSecond: messages / (after.seconds - before.seconds),
    serversCpuUs: (after.serversCpuUs - before.serversCpuUs) / messages,
    memoryMb: after.memoryMb,
    residentMb: after.residentMb,
  };
}

async function measure(loads: readonly string[], rounds: number): Promise<Rates> {
  const asks = [];
  for (const [place, { title }] of COMPARED.entries()) {
    say(`starting ${title}`);
    asks.push((await startIsolated<Question, Tally>('--isolated', String(place))).request);
  }
  const rates = new Map(loads.map((load) => [load, COMPARED.map((): Rate[] => [])]));
  for (const [load, byPlace] of rates) {
    for (const ask of asks) await ask({ step: 'begin', load });
    await pause(BEGINNING_MS);
    const tallies: Tally[] = [];
    for (let round = 1 - WARM_UP_ROUNDS; round <= rounds; round++) {
      const before = [...tallies];
      for (let ms = 0; ms < ROUND_MS; ms += TURN_MS)
        for (const [place, ask] of asks.entries())
          tallies[place] = await ask({ step: 'turn', load });
      const found = before.map((tally, place) => rateBetween(tally, tallies[place]!));
      if (round > 0) found.forEach((rate, place) => byPlace[place]!.push(rate));
      const told = found.map(
        (rate, place) => `; ${COMPARED[place]!.title}: ${rounded(rate.messagesPerSecond)}/s`,
      );
      say(`${load}, ${round > 0 ? `round ${round}` : 'warming up'}${told.join('')}`);
    }
    for (const ask of asks) await ask({ step: 'rest', load });
    for (const [place, { failures }] of tallies.entries())
      if (failures > 0) say(`${load}: ${failures} failed with ${COMPARED[place]!.title}`);
  }
  return rates;
}

function table(rates: Rates): string {
  /** The median of the rounds; of two rounds, the better one. */
  const cell = (rounds: readonly Rate[]): string => {
    const { messagesPerSecond, serversCpuUs } = [...rounds].sort(
      (a, b) => a.messagesPerSecond - b.messagesPerSecond,
    )[rounds.length >> 1]!;
    return `${rounded(messagesPerSecond)}/s<br>${rounded(serversCpuUs)} µs`;
  };
  /** The last round, in which the JVMs are warmest, against the faster RocketMQ. */
  const ratio = (byPlace: readonly Rate[][]): string => {
    const last = (place: number): number => byPlace[place]!.at(-1)!.messagesPerSecond;
    return `${(last(OURS) / Math.max(last(SMALL), last(RELEASED))).toFixed(2)} ×`;
  };
  const memory = (label: string, field: 'memoryMb' | 'residentMb'): string[] => {
    const peakMb = (place: number): number =>
      Math.max(...[...rates.values()].flatMap((of) => of[place]!.map((rate) => rate[field])));
    return [
      label,
      ...[OURS, SMALL, RELEASED].map((place) => `${rounded(peakMb(place))} MB`),
      '',
      '',
    ];
  };
  const places = [OURS, SMALL, RELEASED, CEILING];
  const head = ['Load', ...places.map((place) => COMPARED[place]!.title), 'Ratio'];
  return markdownTable(head, [
    ...[...rates].map(([load, of]) => [
      load,
      ...places.map((place) => cell(of[place]!)),
      ratio(of),
    ]),
    memory('peak memory of all servers', 'memoryMb'),
    memory('the same with mapped files', 'residentMb'),
  ]);
}

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    only: { type: 'string', default: '' },
    write: { type: 'boolean' },
    // Internal: set when the program restarts itself in new namespaces.
    isolated: { type: 'string' },
  },
});
const rounds = Number(values.rounds);
if (values.write === true && values.only !== '') {
  say('--write replaces the whole table: leave out --only');
  process.exitCode = 2;
} else if (values.isolated === undefined) {
  install('Remoting');
  const loads = Object.keys(LOADS).filter((load) => load.includes(values.only));
  void measure(loads, rounds).then((rates) => {
    const text = `${table(rates)}\n\n${rounds} rounds on ${new Date().toISOString().slice(0, 10)}, with ${SYSTEMS.rocketmq.title}: ${availableParallelism()} cores for servers and client together.`;
    say(text);
    if (values.write === true) putInto('docs/concepts/benchmarks.md', 'remoting', text);
    process.exit();
  });
} else workIsolated(() => serve(Number(values.isolated)));
