import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { type Server } from '../machines/server.js';
import { until } from '../util/time.js';
import {
  shuffled,
  describeVictim,
  type FaultResult,
  type FaultKinds,
  type FaultContext,
} from './fault.js';

async function kill(
  servers: readonly Server[],
  downUntil: () => Promise<unknown>,
): Promise<FaultResult> {
  await Promise.all(servers.map((server) => server.kill()));
  await downUntil();
  return { detail: servers.map(({ name }) => name).join(', ') };
}

async function pause(server: Server, { hold }: FaultContext): Promise<FaultResult> {
  await server.pause();
  await hold();
  await server.resume();
  return { detail: server.name };
}

export const processFaults: FaultKinds = {
  'kill-leader': {
    what: 'kill -9 the leader; restart it when all clients can send again',
    needs: ['kill'],
    inject: ({ leader, waitForSends }) => kill([leader], waitForSends),
  },
  'kill-follower': {
    what: 'kill -9 a follower',
    needs: ['kill'],
    namedBy: ['replica-down'],
    inject: ({ followers, hold }) => kill([followers[0]], hold),
  },
  'kill-all': {
    what: 'kill -9 all brokers and restart them immediately',
    needs: ['kill'],
    inject: ({ cluster }) => kill(cluster.brokers, () => sleep(0)),
  },
  'kill-starting': {
    what: 'kill -9 a broker, then three more times during startup',
    needs: ['kill'],
    async inject(context) {
      await context.victim.kill();
      for (let i = 0; i < 3; i++) {
        await context.victim.start();
        await sleep(context.random.integer(100, 1_200));
        await context.victim.kill();
      }
      return { detail: describeVictim(context) };
    },
  },
  'pause-leader': {
    what: 'pause the leader, leaving its connections open',
    needs: ['pause'],
    namedBy: ['replica-down'],
    inject: (context) => pause(context.leader, context),
  },
  'pause-follower': {
    what: 'pause a follower',
    needs: ['pause'],
    namedBy: ['replica-down'],
    inject: (context) => pause(context.followers[0], context),
  },
  'kill-nameservers': {
    what: 'kill -9 all NameServers',
    needs: ['kill', 'namesrv'],
    namedBy: ['nameserver'],
    inject: ({ cluster, hold }) => kill(cluster.nameServers, hold),
  },
  'kill-mirror': {
    what: 'kill -9 the mirror three times, also while it catches up; requires --switchover',
    needs: ['mirror'],
    async inject({ cluster, hold }) {
      const { mirror } = cluster.standby!;
      for (let i = 0; i < 2; i++) {
        await kill([mirror], () => mirror.start());
        await hold();
      }
      return kill([mirror], hold);
    },
  },
};

export const operatorFaults: FaultKinds = {
  'rolling-restart': {
    what: 'stop and start the brokers one at a time',
    needs: ['stop'],
    isOrderly: true,
    async inject({ cluster, random, recover }) {
      const brokers = shuffled(cluster.brokers, random);
      for (const broker of brokers) {
        await broker.stop();
        await recover();
      }
      return { detail: brokers.map(({ name }) => name).join(', ') };
    },
  },
  'replace-replica': {
    what: 'replace a killed replica; in half of the cases, kill the leader during the change',
    needs: ['members', 'files'],
    async inject(context: FaultContext<Machine>) {
      const { victim, cluster, env, random } = context;
      if (cluster.canAdd !== true) return { detail: 'all node ids are used', struck: false };
      const change = (kind: 'add' | 'remove'): Promise<void> =>
        until(`the group to ${kind} ${victim.name}`, env.timeoutMs, () =>
          cluster.changeMembers!(kind, victim),
        );
      await victim.kill();
      await change('remove');
      victim.wipe();
      await victim.start();
      const leader = random.withProbability(0.5)
        ? await until('a leader', env.timeoutMs, () => cluster.leader())
        : null;
      await Promise.all([
        change('add'),
        leader && sleep(random.integer(0, 1_500)).then(() => kill([leader], () => leader.start())),
      ]);
      return {
        detail:
          describeVictim(context) + (leader === null ? '' : `, and ${leader.name} was killed`),
      };
    },
  },
  transfer: {
    what: 'transfer leadership to a follower',
    needs: ['transfer'],
    isOrderly: true,
    inject: ({ cluster, followers: [to] }) =>
      cluster.transfer!(to).then(
        () => ({ detail: `to ${to.name}` }),
        (error: unknown) => ({ detail: errorText(error), struck: false }),
      ),
  },
};
