import { type Machine } from '../machines/machine.js';
import { type Switch } from '../machines/shim.js';
import { nowMs } from '../util/time.js';
import { describeVictim, type FaultResult, type FaultKinds, type FaultContext } from './fault.js';
import { bothWays, injectLinkFault, PARTITIONED } from './links.js';

async function injectPowerLoss(
  { env, cluster, random }: FaultContext,
  machines: readonly Machine[],
): Promise<FaultResult> {
  const fromMs = nowMs();
  await Promise.all(machines.map((machine) => machine.kill()));
  if (machines.length > cluster.brokers.length / 2)
    env.history.add({ op: 'blackout', fromMs, toMs: nowMs() });
  const tear = random.withProbability(0.3) ? random : null;
  const losses = machines.map((machine) => `${machine.name} lost ${machine.losePower(tear)} bytes`);
  return { detail: `${losses.join(', ')}${tear === null ? '' : ', with torn writes'}` };
}

/** Turns a switch of the shim on for the duration of a fault. */
async function withSwitch(
  { hold }: FaultContext,
  machines: readonly Machine[],
  name: Switch,
  value: number,
  detail: string,
): Promise<FaultResult> {
  const hits = (): number => machines.reduce((sum, { switches }) => sum + switches.hits, 0);
  const before = hits();
  for (const { switches } of machines) switches.set(name, value);
  await hold();
  for (const { switches } of machines) switches.set(name, 0);
  return { detail, struck: hits() > before };
}

async function breakDisk(context: FaultContext<Machine>, name: Switch): Promise<FaultResult> {
  const { victim, recover } = context;
  victim.mayExit = true;
  const result = await withSwitch(context, [victim], name, 1, describeVictim(context));
  const reaction = victim.isRunning ? 'kept running' : 'exited';
  await recover();
  victim.mayExit = false;
  return { ...result, detail: `${result.detail}, which ${reaction}` };
}

export const powerFaults: FaultKinds<Machine> = {
  'power-loss': {
    what: 'one machine loses power and its unsynced writes',
    needs: ['disk'],
    async inject(context) {
      const result = await injectPowerLoss(context, [context.victim]);
      await context.waitForSends();
      return result;
    },
  },
  'power-loss-all': {
    what: 'all machines lose power at once',
    needs: ['disk'],
    inject: (context) => injectPowerLoss(context, [context.leader, ...context.followers]),
  },
  'power-loss-behind': {
    what: 'a minority lags; an up-to-date follower loses power and restarts while the leader is down',
    needs: ['disk', 'links'],
    namedBy: PARTITIONED,
    async inject(context) {
      const { leader, followers, cluster, hold } = context;
      const behind = followers.slice(-Math.floor(followers.length / 2));
      let detail = '';
      await injectLinkFault(
        context,
        bothWays(behind, cluster.brokers),
        { cut: true },
        '',
        async () => {
          await hold();
          [{ detail }] = await Promise.all([
            injectPowerLoss(context, [followers[0]]),
            leader.kill(),
          ]);
        },
      );
      // The dead leader's packets to the lagging followers are still in flight: keep them blocked.
      return injectLinkFault(
        context,
        bothWays(behind, [leader]),
        { cut: true },
        detail,
        async () => {
          await followers[0].start();
          await hold();
        },
      );
    },
  },
};

export const diskFaults: FaultKinds<Machine> = {
  'disk-nearly-full': {
    what: 'report a disk as full while it still accepts writes',
    needs: ['disk'],
    namedBy: ['disk-full', 'replica-disk-full'],
    inject: (context) =>
      withSwitch(context, [context.victim], 'looksFull', 1, describeVictim(context)),
  },
  'disk-full': {
    what: 'fail writes that grow a file (ENOSPC), without warning',
    needs: ['disk'],
    namedBy: ['disk-full', 'replica-down'],
    inject: (context) => breakDisk(context, 'isFull'),
  },
  'sync-fails': {
    what: 'fail the fsync calls of a broker (EIO)',
    needs: ['disk'],
    namedBy: ['replica-down'],
    inject: (context) => breakDisk(context, 'syncFails'),
  },
  'sync-slow': {
    what: 'delay the fsync calls of a broker by 250 to 900 ms',
    needs: ['disk'],
    namedBy: ['disk-slow'],
    inject(context) {
      const delayMs = context.random.integer(250, 900);
      return withSwitch(
        context,
        [context.victim],
        'syncDelayMs',
        delayMs,
        `${describeVictim(context)}, ${delayMs} ms`,
      );
    },
  },
};

export const clockFaults: FaultKinds<Machine> = {
  'clock-jump': {
    what: 'shift the clock of one or all brokers by an hour or 400 days',
    needs: ['clock'],
    inject(context) {
      const { random, leader, followers, victim } = context;
      const hours = random.pick([-1, 1, 400 * 24]);
      const [machines, who] = random.withProbability(0.5)
        ? [[victim], describeVictim(context)]
        : [[leader, ...followers], 'all brokers'];
      return withSwitch(context, machines, 'clockOffsetS', hours * 3600, `${who}, by ${hours} h`);
    },
  },
};
