import { type Machine } from '../machines/machine.js';
import { type FaultKinds } from './fault.js';

/** The faults of two replicas and a witness, in addition to those of every broker group. */
export const witnessFaults: FaultKinds<Machine> = {
  'witness-power-loss': {
    what: 'with --witness: the witness loses power, and in half of the cases its data',
    needs: ['witness', 'disk'],
    namedBy: ['witness-inactive'],
    async inject({ cluster, random, hold }) {
      const witness = cluster.witness as Machine;
      const isWiped = random.withProbability(0.5);
      await witness.kill();
      if (isWiped) witness.wipe();
      else witness.losePower(random);
      await hold();
      return { detail: isWiped ? 'with its data' : 'with its unsynced writes' };
    },
  },
  'sole-copy-power-loss': {
    what: 'with --witness: a leader that commits alone and its witness lose power, and the outdated replica returns first',
    needs: ['witness', 'disk'],
    namedBy: ['group-down'],
    async inject({ cluster, leader, followers: [follower], waitForSends, hold }) {
      const machines = [leader, cluster.witness as Machine];
      await follower.kill();
      await waitForSends();
      await Promise.all(machines.map((machine) => machine.kill()));
      for (const machine of machines) machine.losePower(null);
      await Promise.all([follower.start(), cluster.witness!.start()]);
      await hold();
      return { detail: leader.name };
    },
  },
};
