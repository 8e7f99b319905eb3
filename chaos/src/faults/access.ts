import { setTimeout as sleep } from 'node:timers/promises';
import { REVOCATION_KINDS } from '../targets/revoked-users.js';
import { nowMs, until } from '../util/time.js';
import { type FaultContext, type FaultKinds, type FaultResult } from './fault.js';
import { bothWays } from './links.js';

/** Longer than a revocation waits for a follower, and than the requests that follow it. */
const LAG_MS = 3_000;
/** Shorter than an election timeout, so that a lagging follower keeps its leader. */
const LAG_STEP_MS = 250;
const RETRY_PAUSE_MS = 200;

/**
 * Revokes the access of a new user while some brokers are away. The user keeps sending requests to
 * all brokers until the cluster has recovered.
 * @param leave makes the brokers miss the revocation
 * @param meanwhile runs after the revocation, before the brokers return
 */
async function revoke(
  { cluster, env, random, recover }: FaultContext,
  away: string,
  leave: () => Promise<unknown>,
  meanwhile: () => Promise<unknown>,
): Promise<FaultResult> {
  const { timeoutMs, history, network } = env;
  const users = cluster.revokedUsers!;
  const kind = REVOCATION_KINDS[random.integer(0, REVOCATION_KINDS.length - 1)]!;
  const victim = await until('a new user', timeoutMs, () => users.create(kind));
  await until('all brokers to serve the new user', timeoutMs, () => users.checkServed(victim));
  await leave();
  await until(`the ${kind}`, timeoutMs, () => users.revoke(victim));
  let isOver = false;
  const keepTrying = async (): Promise<void> => {
    for (; !isOver; await sleep(RETRY_PAUSE_MS))
      for (const text of await users.violations(victim))
        history.add({ op: 'trouble', atMs: nowMs(), rule: 'admitted', text });
  };
  const trying = keepTrying();
  try {
    await meanwhile();
    await network.heal();
    await recover();
    await until('all brokers to refuse the user', timeoutMs, () => users.checkRefused(victim));
  } finally {
    isOver = true;
    await trying;
  }
  return { detail: `${kind} without ${away}`, struck: victim.warnings?.length !== 0 };
}

/** Each fault deletes or disables a user, changes its password, or takes its permissions. */
export const accessFaults: FaultKinds = {
  'revoke-lagging': {
    what: 'revoke a user while a follower lags, but still forwards; requires --secure, like all of this family',
    needs: ['secure', 'links'],
    inject(context) {
      const { leader, followers, env, hold } = context;
      const lag = async (): Promise<void> => {
        for (let delayMs = LAG_STEP_MS; delayMs <= LAG_MS; delayMs += LAG_STEP_MS) {
          await env.network.set([[leader, followers[0]]], { delayMs, onlyReplication: true });
          await sleep(2 * LAG_STEP_MS);
        }
      };
      return revoke(context, followers[0].name, lag, hold);
    },
  },
  'revoke-isolated': {
    what: 'revoke a user while a follower reaches no other replica of its broker group',
    needs: ['secure', 'links'],
    inject(context) {
      const { leader, followers, env, hold } = context;
      const [follower, ...others] = followers;
      const cut = (): Promise<void> =>
        env.network.set(bothWays([follower], [leader, ...others]), { cut: true });
      return revoke(context, follower.name, cut, hold);
    },
  },
  'revoke-down': {
    what: 'kill -9 a follower and revoke a user; kill -9 the leader, and start the follower first',
    needs: ['secure', 'kill'],
    inject(context) {
      const { leader, followers, hold } = context;
      const [follower] = followers;
      const swap = async (): Promise<void> => {
        await hold();
        await leader.kill();
        await follower.start();
        await hold();
      };
      return revoke(context, follower.name, () => follower.kill(), swap);
    },
  },
  'revoke-group-isolated': {
    what: 'revoke a user while the broker groups cannot reach each other; requires --two-groups',
    needs: ['secure', 'two-groups', 'links'],
    inject(context) {
      const { cluster, env, hold } = context;
      const cut = (): Promise<void> =>
        env.network.set(bothWays(cluster.brokers, cluster.neighbor!.brokers), { cut: true });
      return revoke(context, 'the other broker group', cut, hold);
    },
  },
  'revoke-group-down': {
    what: 'kill -9 the second broker group and revoke a user; requires --two-groups',
    needs: ['secure', 'two-groups', 'kill'],
    inject(context) {
      const { brokers } = context.cluster.neighbor!;
      const kill = (): Promise<unknown> => Promise.all(brokers.map((broker) => broker.kill()));
      return revoke(context, 'the second broker group', kill, context.hold);
    },
  },
};
