/*
 * The conformance suite of an official SDK: runs each of its programs against a three-replica
 * cluster, once undisturbed and once with the leader killed halfway, and compares the results with
 * the table in `docs/reference/compatibility.md`. The programs authenticate as a user who may only
 * produce and consume. Further tests use wrong, missing and insufficient credentials.
 *
 * A failed build fails every test of the suite. That page also says when each SDK runs.
 */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { describeWith } from '../../with-tools.js';
import { ACCESS_CASES, type AccessCase, prepareAccess, refusalIsLogged } from './access.js';
import { responsesToOperator } from './operator.js';
import { Program, type ProgramResult } from './program.js';
import { runRound, type Results } from './round.js';
import { type Scenario } from './scenarios.js';
import { scenariosOf, type Sdk, WHOLE_RUN } from './sdk.js';
import { columnOf, readColumn, writeColumn } from './table.js';
import { openTarget, type Target } from './target.js';

const NONE: Results = new Map();
/** For the build and both rounds, each of which has a shorter timeout of its own. */
const SETUP_TIMEOUT_MS = 3_600_000;
/** A client that has not finished by then counts as hanging. */
const ACCESS_TIMEOUT_MS = 100_000;
const REWRITE = process.env['REWRITE'] === '1';

/** A scenario that the table lists as "no" must fail; otherwise the table is out of date. */
function expectVerdict(complaints: readonly string[], works: boolean): void {
  if (works) expect(complaints).toEqual([]);
  else expect(complaints).not.toEqual([]);
}

/** Declares the tests of one SDK. All programs run in `beforeAll`; the tests check the results. */
export function conformanceSuite(sdk: Sdk): void {
  describeWith(...sdk.tools)(sdk.column, () => {
    let target: Target;
    let calm = NONE;
    let killed = NONE;
    beforeAll(async () => {
      sdk.prepare();
      target = await openTarget();
      calm = await runRound(sdk, target, false);
      if (target.killer !== null) killed = await runRound(sdk, target, true);
    }, SETUP_TIMEOUT_MS);
    afterAll(() => target?.stop());

    const own = scenariosOf(sdk);
    const committed = REWRITE ? null : readColumn(sdk);
    /** Title, id, and whether the table says "yes" for the run without (0) or with (1) a kill. */
    const rows = (list: readonly Scenario[], at: number): [string, string, boolean][] =>
      list.map(({ id, title }) => [title, id, committed?.get(id)?.split(', ')[at] !== 'no']);

    test.each(rows(own, 0))('%s', (_, id, works) => {
      expectVerdict(calm.get(id)!, works);
    });

    // Another server (RAFTMQ_TEST_ENDPOINTS) cannot be killed by this test.
    const whenOurs = process.env['RAFTMQ_TEST_ENDPOINTS'] === undefined ? test : test.skip;
    whenOurs.each(rows(own, 1))('%s, the leader killed halfway', (_, id, works) => {
      expectVerdict(killed.get(id)!, works);
    });

    (whenOurs === test ? describe : describe.skip)('access control', () => {
      const topic = `${sdk.id}-access`;
      const run = ({ name, user, password }: AccessCase, turn: number): Promise<ProgramResult> => {
        const { command, args, env } = sdk.program('access');
        const endpoints = target.endpoints(sdk.singleAddress, turn);
        return new Program({
          command,
          args: [
            ...args,
            '--endpoints',
            endpoints,
            '--topic',
            topic,
            '--group',
            `${topic}-${name}`,
          ],
          env: { ...env, ACCESS_KEY: user, SECRET_KEY: password },
          timeoutMs: ACCESS_TIMEOUT_MS,
        }).ended;
      };
      let results: readonly ProgramResult[];
      beforeAll(async () => {
        await prepareAccess(target.cluster!, topic);
        results = await Promise.all(ACCESS_CASES.map(run));
      }, SETUP_TIMEOUT_MS);

      test.each(ACCESS_CASES)('$title', async (one) => {
        const { facts, failure } = results[ACCESS_CASES.indexOf(one)]!;
        expect(failure).toBe('');
        const outcome = (reason: string | null): unknown =>
          reason === null
            ? 'ok'
            : expect.stringContaining((!one.hasRoute && sdk.refusedRoute) || reason);
        expect(facts).toMatchObject({ send: outcome(one.send), receive: outcome(one.receive) });
        if (one.send !== null) await refusalIsLogged(target.cluster!, one);
      });
    });

    const { operator } = sdk;
    if (operator !== undefined) {
      whenOurs(
        'a consumer verifies a message and reports its stack, as far as the SDK supports it',
        async () => {
          const { verify, stack } = await responsesToOperator(sdk, target);
          expect(verify).toContain(operator.verify);
          expect(stack).toContain(operator.stack);
        },
      );
    }

    (WHOLE_RUN ? test : test.skip)(
      'docs/reference/compatibility.md says what this run showed',
      () => {
        const column = columnOf(sdk, calm, killed);
        if (REWRITE) writeColumn(sdk, column);
        expect(Object.fromEntries(readColumn(sdk) ?? [])).toEqual(Object.fromEntries(column));
      },
    );
  });
}
