import { type Machine } from '../machines/machine.js';
import { until } from '../util/time.js';
import { accessFaults } from './access.js';
import { archiveFaults } from './archive.js';
import { damageFaults } from './damage.js';
import { type FaultContext, type FaultKinds } from './fault.js';

function promote({ cluster, env }: FaultContext): Promise<void> {
  return until('the slave to be promoted', env.timeoutMs, () => cluster.promote!());
}

/** A synchronous master confirms no send without its slave, so these faults never wait for one. */
export const pairFaults: FaultKinds<Machine> = {
  promote: {
    what: 'kill -9 the master and promote its slave; requires --pair, like all of this family',
    needs: ['pair'],
    namedBy: ['master-down'],
    async inject(context) {
      await context.leader.kill();
      await context.hold();
      await promote(context);
      return { detail: `${context.followers[0].name} replaces ${context.leader.name}` };
    },
  },
  'promote-behind': {
    what: 'kill -9 the slave, later the master; start the slave, promote it, and restart it',
    needs: ['pair'],
    namedBy: ['slave-missing'],
    async inject(context) {
      const [slave] = context.followers;
      await slave.kill();
      await context.hold();
      await context.leader.kill();
      await slave.start();
      await promote(context);
      // Most consumers return later, so only the log can tell that their offsets are lost.
      await slave.kill();
      await slave.start();
      return { detail: `${slave.name} replaces ${context.leader.name}` };
    },
  },
  'promote-paused': {
    what: 'pause the master, promote its slave, and let the old master continue',
    needs: ['pair'],
    async inject(context) {
      await context.leader.pause();
      await promote(context);
      await context.leader.resume();
      return { detail: `${context.followers[0].name} replaces ${context.leader.name}` };
    },
  },
  'kill-master': {
    what: 'kill -9 the master and restart it, without a promotion',
    needs: ['pair'],
    namedBy: ['master-down'],
    async inject({ leader, hold }) {
      await leader.kill();
      await hold();
      return { detail: leader.name };
    },
  },
  'wipe-slave': {
    what: 'kill -9 the slave and delete its data directory',
    needs: ['pair'],
    async inject({ followers: [slave] }) {
      await slave.kill();
      slave.wipe();
      return { detail: slave.name };
    },
  },
};

/** The faults that a pair survives. The others need an election, or destroy the master's data. */
export const FAULTS_OF_A_PAIR: readonly string[] = [
  ...Object.keys(pairFaults),
  'kill-follower',
  'kill-all',
  'kill-starting',
  'pause-leader',
  'pause-follower',
  'kill-nameservers',
  'rolling-restart',
  ...Object.keys(accessFaults),
  ...Object.keys(damageFaults),
  ...Object.keys(archiveFaults).filter((name) => name !== 'lead-installed'),
];
