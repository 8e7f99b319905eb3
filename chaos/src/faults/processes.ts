import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { type Machine } from '../machines/machine.js';
import { type Server } from '../machines/server.js';
import { until } from '../util/time.js';
import { shuffled, victimOf, type Blow, type FaultKinds, type Scene } from './fault.js';

async function kill(servers: readonly Server[], downUntil: () => Promise<unknown>): Promise<Blow> {
  await Promise.all(servers.map((server) => server.kill()));
  await downUntil();
  return { detail: servers.map(({ name }) => name).join(', ') };
}

async function pause(server: Server, { hold }: Scene): Promise<Blow> {
  await server.pause();
  await hold();
  await server.resume();
  return { detail: server.name };
}

export const processFaults: FaultKinds = {
  'kill-leader': {
    what: 'kill -9 of the leader, which stays down until all clients are served again',
    needs: ['kill'],
    strike: ({ leader, served }) => kill([leader], served),
  },
  'kill-follower': {
    what: 'kill -9 of a follower',
    needs: ['kill'],
    strike: ({ followers, hold }) => kill([followers[0]], hold),
  },
  'kill-all': {
    what: 'kill -9 of all brokers, which start again at once',
    needs: ['kill'],
    strike: ({ cluster }) => kill(cluster.brokers, () => sleep(0)),
  },
  'kill-starting': {
    what: 'kill -9 of a broker, and three times more while it starts',
    needs: ['kill'],
    async strike(scene) {
      await scene.victim.kill();
      for (let i = 0; i < 3; i++) {
        await scene.victim.start();
        await sleep(scene.random.integer(100, 1_200));
        await scene.victim.kill();
      }
      return { detail: victimOf(scene) };
    },
  },
  'pause-leader': {
    what: 'the leader stands still, with its connections open',
    needs: ['pause'],
    strike: (scene) => pause(scene.leader, scene),
  },
  'pause-follower': {
    what: 'a follower stands still',
    needs: ['pause'],
    strike: (scene) => pause(scene.followers[0], scene),
  },
  'kill-nameservers': {
    what: 'kill -9 of all NameServers',
    needs: ['kill', 'namesrv'],
    strike: ({ cluster, hold }) => kill(cluster.nameServers, hold),
  },
};

export const operatorFaults: FaultKinds = {
  'rolling-restart': {
    what: 'each broker is stopped and started, one after the other',
    needs: ['stop'],
    isOrderly: true,
    async strike({ cluster, random, whole }) {
      const brokers = shuffled(cluster.brokers, random);
      for (const broker of brokers) {
        await broker.stop();
        await whole();
      }
      return { detail: brokers.map(({ name }) => name).join(', ') };
    },
  },
  'replace-replica': {
    what: 'a killed replica is removed and a new one added; every other time the leader is killed meanwhile',
    needs: ['members', 'files'],
    async strike(scene: Scene<Machine>) {
      const { victim, cluster, site, random } = scene;
      if (cluster.canAdd !== true) return { detail: 'no node id is left', struck: false };
      const change = (kind: 'add' | 'remove'): Promise<void> =>
        until(`the group to ${kind} ${victim.name}`, site.timeoutMs, () =>
          cluster.changeMembers!(kind, victim),
        );
      await victim.kill();
      await change('remove');
      victim.wipe();
      await victim.start();
      const leader = random.withProbability(0.5)
        ? await until('a leader', site.timeoutMs, () => cluster.leader())
        : null;
      await Promise.all([
        change('add'),
        leader && sleep(random.integer(0, 1_500)).then(() => kill([leader], () => leader.start())),
      ]);
      return {
        detail: victimOf(scene) + (leader === null ? '' : `, and ${leader.name} was killed`),
      };
    },
  },
  transfer: {
    what: 'the leader hands over',
    needs: ['transfer'],
    isOrderly: true,
    strike: ({ cluster, followers: [to] }) =>
      cluster.transfer!(to).then(
        () => ({ detail: `to ${to.name}` }),
        (error: unknown) => ({ detail: errorText(error), struck: false }),
      ),
  },
};
