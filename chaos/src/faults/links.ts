import { setTimeout as sleep } from 'node:timers/promises';
import { type LinkFault } from '../machines/network.js';
import { type Server } from '../machines/server.js';
import { type Blow, type FaultKinds, type Scene } from './fault.js';

type Link = readonly [from: Server, to: Server];
const CUT = { cut: true } as const;

function oneWay(from: readonly Server[], to: readonly Server[]): Link[] {
  return from.flatMap((a) => to.map((b): Link => [a, b]));
}

export function bothWays(some: readonly Server[], others: readonly Server[]): Link[] {
  return [...oneWay(some, others), ...oneWay(others, some)];
}

/** These links have that fault while `meanwhile` lasts. */
export async function disturb(
  scene: Scene,
  links: readonly Link[],
  fault: LinkFault,
  detail: string,
  meanwhile = scene.hold,
): Promise<Blow> {
  const { network } = scene.site;
  const { hits } = network;
  for (const [from, to] of links) network.set(from, to, fault);
  await meanwhile();
  network.heal();
  return { detail, struck: network.hits > hits };
}

function disturbAll(
  scene: Scene,
  fault: LinkFault,
  detail: string,
  meanwhile = scene.hold,
): Promise<Blow> {
  const { brokers } = scene.cluster;
  return disturb(scene, oneWay(brokers, brokers), fault, detail, meanwhile);
}

/** Clients reach every broker all the while: also one that should not answer them any more. */
export const linkFaults: FaultKinds = {
  'isolate-leader': {
    what: 'the leader is cut off from all other servers, but not from clients',
    needs: ['links'],
    strike(scene) {
      const { leader, followers, cluster } = scene;
      return disturb(
        scene,
        bothWays([leader], [...followers, ...cluster.nameServers]),
        CUT,
        leader.name,
      );
    },
  },
  'isolate-all': {
    what: 'no broker reaches another one',
    needs: ['links'],
    strike: (scene) => disturbAll(scene, CUT, 'all brokers'),
  },
  'cut-one-way': {
    what: 'the leader hears its followers and is not heard, or the other way round',
    needs: ['links'],
    strike(scene) {
      const { leader, followers, random } = scene;
      return random.withProbability(0.5)
        ? disturb(scene, oneWay([leader], followers), CUT, `from ${leader.name}`)
        : disturb(scene, oneWay(followers, [leader]), CUT, `to ${leader.name}`);
    },
  },
  'cut-one-link': {
    what: 'the leader and a follower do not reach each other, and both reach the rest',
    needs: ['links'],
    strike(scene) {
      const { leader, followers } = scene;
      return disturb(
        scene,
        bothWays([leader], [followers[0]]),
        CUT,
        `${leader.name} and ${followers[0].name}`,
      );
    },
  },
  'slow-links': {
    what: 'packets between brokers take 50 to 500 ms',
    needs: ['links'],
    strike(scene) {
      const delayMs = scene.random.integer(50, 500);
      return disturbAll(scene, { delayMs }, `${delayMs} ms`);
    },
  },
  'lossy-links': {
    what: '5 to 30 % of the packets between brokers have to be sent again',
    needs: ['links'],
    strike(scene) {
      const percent = scene.random.integer(5, 30);
      return disturbAll(scene, { loss: percent / 100 }, `${percent} %`);
    },
  },
  'narrow-links': {
    what: 'connections between brokers carry 20 to 125 kB a second',
    needs: ['links'],
    strike(scene) {
      const kilobytes = scene.random.integer(20, 125);
      return disturbAll(scene, { bytesPerSecond: kilobytes * 1000 }, `${kilobytes} kB/s`);
    },
  },
  'breaking-links': {
    what: 'connections between brokers break in the middle of a packet',
    needs: ['links'],
    strike: (scene) => disturbAll(scene, { resets: 0.02 }, '2 % of the packets'),
  },
  'damaging-links': {
    what: 'bits of what is replicated flip on the way',
    needs: ['links', 'flips'],
    strike: (scene) => disturbAll(scene, { flips: 0.02 }, '2 % of the packets'),
  },
  'kill-ahead': {
    what: 'kill -9 of a leader whose last entries have reached nobody',
    needs: ['links', 'kill'],
    strike(scene) {
      const { leader, followers, served } = scene;
      return disturb(scene, oneWay([leader], followers), CUT, leader.name, async () => {
        await sleep(500);
        await leader.kill();
        await served();
      });
    },
  },
};
