import { setTimeout as sleep } from 'node:timers/promises';
import { type Link, type LinkFault } from '../machines/network.js';
import { type Server } from '../machines/server.js';
import { type FaultResult, type FaultKinds, type FaultContext } from './fault.js';

const CUT = { cut: true } as const;
/** The findings of `raftmq doctor` on either side of a partition. */
export const PARTITIONED = ['follower-silent', 'no-leader', 'group-down'];

function oneWay(from: readonly Server[], to: readonly Server[]): Link[] {
  return from.flatMap((a) => to.map((b): Link => [a, b]));
}

export function bothWays(some: readonly Server[], others: readonly Server[]): Link[] {
  return [...oneWay(some, others), ...oneWay(others, some)];
}

/** Applies `fault` to `links` until `meanwhile` resolves. */
export async function injectLinkFault(
  context: FaultContext,
  links: readonly Link[],
  fault: LinkFault,
  detail: string,
  meanwhile = context.hold,
): Promise<FaultResult> {
  const { network } = context.env;
  await network.set(links, fault);
  await meanwhile();
  return { detail, struck: (await network.heal()) > 0 };
}

function injectOnAllLinks(
  context: FaultContext,
  fault: LinkFault,
  detail: string,
  meanwhile = context.hold,
): Promise<FaultResult> {
  const { brokers, witness = [] } = context.cluster;
  const voters = brokers.concat(witness);
  return injectLinkFault(context, oneWay(voters, voters), fault, detail, meanwhile);
}

/** Network faults. Clients can always reach every broker, including a deposed leader. */
export const linkFaults: FaultKinds = {
  'isolate-leader': {
    what: 'partition the leader from all other servers, but not from clients',
    needs: ['links'],
    namedBy: PARTITIONED,
    inject(context) {
      const { leader, followers, cluster } = context;
      return injectLinkFault(
        context,
        bothWays([leader], cluster.nameServers.concat(followers, cluster.witness ?? [])),
        CUT,
        leader.name,
      );
    },
  },
  'isolate-all': {
    what: 'partition all brokers from each other',
    needs: ['links'],
    namedBy: PARTITIONED,
    inject: (context) => injectOnAllLinks(context, CUT, 'all brokers'),
  },
  'cut-one-way': {
    what: 'block traffic between the leader and its followers in one direction',
    needs: ['links'],
    namedBy: PARTITIONED,
    inject(context) {
      const { leader, followers, random } = context;
      return random.withProbability(0.5)
        ? injectLinkFault(context, oneWay([leader], followers), CUT, `from ${leader.name}`)
        : injectLinkFault(context, oneWay(followers, [leader]), CUT, `to ${leader.name}`);
    },
  },
  'cut-one-link': {
    what: 'partition the leader from one follower only',
    needs: ['links'],
    namedBy: PARTITIONED,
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
    what: 'delay packets between brokers by 50 to 500 ms',
    needs: ['links'],
    inject(context) {
      const delayMs = context.random.integer(50, 500);
      return injectOnAllLinks(context, { delayMs }, `${delayMs} ms`);
    },
  },
  'lossy-links': {
    what: 'drop 5 to 30% of the packets between brokers, forcing retransmits',
    needs: ['links'],
    inject(context) {
      const percent = context.random.integer(5, 30);
      return injectOnAllLinks(context, { loss: percent / 100 }, `${percent}%`);
    },
  },
  'narrow-links': {
    what: 'limit connections between brokers to 20 to 125 kB/s',
    needs: ['links'],
    inject(context) {
      const kilobytes = context.random.integer(20, 125);
      return injectOnAllLinks(context, { bytesPerSecond: kilobytes * 1000 }, `${kilobytes} kB/s`);
    },
  },
  'breaking-links': {
    what: 'reset connections between brokers in the middle of a packet',
    needs: ['links'],
    inject: (context) => injectOnAllLinks(context, { resets: 0.02 }, '2% of packets'),
  },
  'damaging-links': {
    what: 'flip bits in replication traffic',
    needs: ['links', 'flips'],
    inject: (context) => injectOnAllLinks(context, { flips: 0.02 }, '2% of packets'),
  },
  'kill-ahead': {
    what: 'kill -9 a leader whose last entries are not replicated',
    needs: ['links', 'kill'],
    inject(context) {
      const { leader, followers, cluster, waitForSends } = context;
      const voters = followers.concat(cluster.witness ?? []);
      return injectLinkFault(context, oneWay([leader], voters), CUT, leader.name, async () => {
        await sleep(500);
        await leader.kill();
        await waitForSends();
      });
    },
  },
};
