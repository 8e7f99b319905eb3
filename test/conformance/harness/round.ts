import { Program, type ProgramResult } from './program.js';
import { type Scenario } from './scenarios.js';
import { scenariosOf, type Sdk } from './sdk.js';
import { type Target } from './target.js';

/** The failed checks of each scenario, by its id. An empty list means that it passed. */
export type Results = ReadonlyMap<string, readonly string[]>;

/** The timeout of each wait in a program. A dozen programs share a machine that may be slow. */
const TIMEOUT_MS = 180_000;
const PROGRAM_TIMEOUT_MS = 300_000;
const FACTS_MAX = 2_000;

/**
 * Runs all programs of an SDK, several at a time. With `kill`, the leader is killed when all
 * programs of a batch wait halfway, and then they resume.
 */
export async function runRound(sdk: Sdk, target: Target, kill: boolean): Promise<Results> {
  const results = new Map<string, readonly string[]>();
  const own = scenariosOf(sdk);
  for (let from = 0; from < own.length; from += sdk.parallel) {
    const batch = own.slice(from, from + sdk.parallel);
    const done = await runBatch(sdk, target, batch, kill);
    batch.forEach((scenario, i) => results.set(scenario.id, complaints(scenario, done[i]!, kill)));
  }
  return results;
}

function complaints(scenario: Scenario, result: ProgramResult, killed: boolean): readonly string[] {
  if (result.facts === null) return [result.failure];
  const found = scenario.check(result.facts, { killed });
  return found.length === 0 ? [] : [...found, JSON.stringify(result.facts).slice(0, FACTS_MAX)];
}

async function runBatch(
  sdk: Sdk,
  target: Target,
  batch: readonly Scenario[],
  kill: boolean,
): Promise<readonly ProgramResult[]> {
  const name = (scenario: Scenario): string =>
    `${sdk.id}-${scenario.id}-${kill ? 'killed' : 'calm'}${NAME_SUFFIX}`;
  await Promise.all(
    batch.map((scenario) => target.prepare(scenario, name(scenario), `group-${name(scenario)}`)),
  );
  const aim = kill ? await target.killer!.aim() : null;
  const launch = (scenario: Scenario): Program => {
    // A program that cannot wait must not depend on the restart of its only endpoint.
    const turn = aim && scenario.startsLast === true ? aim.survivorTurn : batch.indexOf(scenario);
    const { command, args, env = {} } = sdk.program(scenario.id);
    const options = [
      ...['--endpoints', target.endpoints(sdk.singleAddress, turn)],
      ...['--topic', name(scenario), '--group', `group-${name(scenario)}`],
      ...['--timeout', String(TIMEOUT_MS)],
      ...(kill ? ['--halt'] : []),
      ...EXTRA_OPTIONS,
      ...(sdk.scenarioOptions ?? []),
    ];
    const timeoutMs = PROGRAM_TIMEOUT_MS;
    return new Program({
      command,
      args: [...args, ...options],
      timeoutMs,
      env: { ...env, ...target.env },
    });
  };
  const programs = new Map<Scenario, Program>();
  /** Starts programs. With `kill`, resolves when all of them wait halfway. */
  const start = async (some: readonly Scenario[]): Promise<void> => {
    for (const scenario of some) programs.set(scenario, launch(scenario));
    if (kill) await Promise.all(some.map((scenario) => programs.get(scenario)!.middle));
  };
  try {
    await start(batch.filter(({ startsLast = false }) => !startsLast));
    await start(batch.filter(({ startsLast = false }) => startsLast));
    if (kill) {
      await target.killer!.kill();
      for (const program of programs.values()) program.resume();
    }
    return await Promise.all(batch.map((scenario) => programs.get(scenario)!.ended));
  } finally {
    for (const program of programs.values()) program.stop();
    if (kill) await target.killer!.recover();
  }
}

/** Options for all programs, for example `--await 3000` against a server that refuses short polls. */
const EXTRA_OPTIONS = (process.env['RAFTMQ_TEST_OPTIONS'] ?? '').split(' ').filter(Boolean);
/** An external server keeps its topics between runs, so each run needs new names. */
const NAME_SUFFIX = process.env['RAFTMQ_TEST_ENDPOINTS'] === undefined ? '' : `-${Date.now()}`;
