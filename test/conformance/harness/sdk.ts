import { type Tool } from '../../tools.js';
import { type Scenario, scenarios } from './scenarios.js';

/** Builds and starts the test programs of one official SDK. */
export interface Sdk {
  /** Short name: part of topic and group names. */
  readonly id: string;
  /** Column of the table of `docs/reference/compatibility.md`: language, package and version. */
  readonly column: string;
  /** Scenarios that have a program in this SDK; the table has a dash for the others. */
  readonly scenarios: readonly string[];
  /** Whether its `endpoints` option takes one address only. */
  readonly singleAddress: boolean;
  /** How many programs run at the same time. */
  readonly parallel: number;
  /** Further options of the programs of `scenarios`. */
  readonly scenarioOptions?: readonly string[];
  /** What has to be installed to build and run the programs. */
  readonly tools: readonly Tool[];
  /**
   * Compiles or syntax-checks all programs, also those of scenarios that are expected to fail.
   *
   * @throws if the build fails or times out
   */
  prepare(): void;
  program(scenario: string): Launch;
  /** The error that it gives instead of the reason when a route query is refused. */
  readonly refusedRoute?: string;
  /** Parts of its push consumer's responses to operator commands. If absent, not tested. */
  readonly operator?: OperatorResponses;
}

/** A consumer's responses to `message verify` and `consumer stack`. */
export interface OperatorResponses {
  /** `consumed`, `failed`, or the error text. */
  readonly verify: string;
  readonly stack: string;
}

/** How a program is started; the options of the scenario are appended to `args`. */
interface Launch {
  readonly command: string;
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

const ONLY = process.env['RAFTMQ_TEST_SCENARIOS']?.split(',');

/** The scenarios of the SDK, limited to those in `RAFTMQ_TEST_SCENARIOS` if it is set. */
export function scenariosOf(sdk: Sdk): readonly Scenario[] {
  return scenarios.filter(
    ({ id }) => sdk.scenarios.includes(id) && (ONLY === undefined || ONLY.includes(id)),
  );
}

/** Whether all scenarios run against RaftMQ. Only then can the table be compared. */
export const WHOLE_RUN = ONLY === undefined && process.env['RAFTMQ_TEST_ENDPOINTS'] === undefined;
