import { setTimeout as sleep } from 'node:timers/promises';
import { type LinkFault } from '../machines/network.js';
import { type Server } from '../machines/server.js';
import { type FaultResult, type FaultKinds, type FaultContext } from './fault.js';

type Link = readonly [from: Server, to: Server];
const CUT = { cut: true } as const;

function oneWay(from: readonly Server[], to: readonly Server[]): Link[] {
  return from.flatMap((a) => to.map((b): Link => [a, b]));
}

export function bothWays(some: readonly Server[], others: readonly Server[]): Link[] {
  return [...oneWay(some, others), ...oneWay(others, some)];
}

/** These links have that fault while `meanwhile` lasts. */
export async function injectLinkFault(
  context: FaultContext,
  links: readonly Link[],
  fault: LinkFault,
  detail: string,
  meanwhile = context.hold,
): Promise<FaultResult> {
  const { network } = context.env;
  const { hits } = network;
  for (const [from, to] of links) network.set(from, to, fault);
  await meanwhile();
  network.heal();
  return { detail, struck: network.hits > hits };
}

function injectOnAllLinks(
  context: FaultContext,
  fault: LinkFault,
  detail: string,
  meanwhile = context.hold,
): Promise<FaultResult> {
  const { brokers } = context.cluster;
  return injectLinkFault(context, oneWay(brokers, brokers), fault, detail, meanwhile);
}

/** Clients reach every broker all the while: also one that should not answer them any more. */
export const linkFaults: FaultKinds = {
  'isolate-leader': {
    what: 'the leader is cut off from all other servers, but not from clients',
    needs: ['links'],
    inject(context) {
      const { leader, followers, cluster } = context;
      return injectLinkFault(
        context,
        bothWays([leader], [...followers, ...cluster.nameServers]),
        CUT,
        leader.name,
      );
    },
  },
  'isolate-all': {
    what: 'no broker reaches another one',
    needs: ['links'],
    inject: (context) => injectOnAllLinks(context, CUT, 'all brokers'),
  },
  'cut-one-way': {
    what: 'the leader hears its followers and is not heard, or the other way round',
    needs: ['links'],
    inject(context) {
      const { leader, followers, random } = context;
      return random.withProbability(0.5)
        ? injectLinkFault(context, oneWay([leader], followers), CUT, `from ${leader.name}`)
        : injectLinkFault(context, oneWay(followers, [leader]), CUT, `to ${leader.name}`);
    },
  },
  'cut-one-link': {
    what: 'the leader and a follower do not reach each other, and both reach the rest',
    needs: ['links'],
    inject(context) {
      const { leader, followers } = context;
      return injectLinkFault(
        context,
        bothWays([leader], [followers[0]]),
        CUT,
        `${leader.name} and ${followers[0].name}`,
      );
    },
  },
  'slow-links': {
    what: 'packets between brokers take 50 to 500 ms',
    needs: ['links'],
    inject(context) {
      const delayMs = context.random.integer(50, 500);
      return injectOnAllLinks(context, { delayMs }, `${delayMs} ms`);
    },
  },
  'lossy-links': {
    what: '5 to 30 % of the packets between brokers have to be sent again',
    needs: ['links'],
    inject(context) {
      const percent = context.random.integer(5, 30);
      return injectOnAllLinks(context, { loss: percent / 100 }, `${percent} %`);
    },
  },
  'narrow-links': {
    what: 'connections between brokers carry 20 to 125 kB a second',
    needs: ['links'],
    inject(context) {
      const kilobytes = context.random.integer(20, 125);
      return injectOnAllLinks(context, { bytesPerSecond: kilobytes * 1000 }, `${kilobytes} kB/s`);
    },
  },
  'breaking-links': {
    what: 'connections between brokers break in the middle of a packet',
    needs: ['links'],
    inject: (context) => injectOnAllLinks(context, { resets: 0.02 }, '2 % of the packets'),
  },
  'damaging-links': {
    what: 'bits of what is replicated flip on the way',
    needs: ['links', 'flips'],
    inject: (context) => injectOnAllLinks(context, { flips: 0.02 }, '2 % of the packets'),
  },
  'kill-ahead': {
    what: 'kill -9 of a leader whose last entries have reached nobody',
    needs: ['links', 'kill'],
    inject(context) {
      const { leader, followers, waitForSends } = context;
      return injectLinkFault(context, oneWay([leader], followers), CUT, leader.name, async () => {
        await sleep(500);
        await leader.kill();
        await waitForSends();
      });
    },
  },
};
