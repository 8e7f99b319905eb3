import { type Machine } from '../machines/machine.js';
import { type Switch } from '../machines/shim.js';
import { nowMs } from '../util/time.js';
import { victimOf, type Blow, type FaultKinds, type Scene } from './fault.js';
import { bothWays, disturb } from './links.js';

async function cutPower(
  { site, cluster, random }: Scene,
  machines: readonly Machine[],
): Promise<Blow> {
  const fromMs = nowMs();
  await Promise.all(machines.map((machine) => machine.kill()));
  if (machines.length > cluster.brokers.length / 2)
    site.history.add({ op: 'blackout', fromMs, toMs: nowMs() });
  const tear = random.withProbability(0.3) ? random : null;
  const losses = machines.map((machine) => `${machine.name} lost ${machine.losePower(tear)} bytes`);
  return { detail: `${losses.join(', ')}${tear === null ? '' : ', with torn writes'}` };
}

/** The switch is on as long as a fault lasts. */
async function turn(
  { hold }: Scene,
  machines: readonly Machine[],
  name: Switch,
  value: number,
  detail: string,
): Promise<Blow> {
  const hits = (): number => machines.reduce((sum, { switches }) => sum + switches.hits, 0);
  const before = hits();
  for (const { switches } of machines) switches.set(name, value);
  await hold();
  for (const { switches } of machines) switches.set(name, 0);
  return { detail, struck: hits() > before };
}

async function breakDisk(scene: Scene<Machine>, name: Switch): Promise<Blow> {
  const { victim, whole } = scene;
  victim.mayGiveUp = true;
  const blow = await turn(scene, [victim], name, 1, victimOf(scene));
  const reaction = victim.isRunning ? 'went on' : 'ended';
  await whole();
  victim.mayGiveUp = false;
  return { ...blow, detail: `${blow.detail}, which ${reaction}` };
}

export const powerFaults: FaultKinds<Machine> = {
  'power-cut': {
    what: 'one machine loses power, and what it has not synced',
    needs: ['disk'],
    async strike(scene) {
      const blow = await cutPower(scene, [scene.victim]);
      await scene.served();
      return blow;
    },
  },
  'power-cut-all': {
    what: 'all machines lose power at once',
    needs: ['disk'],
    strike: (scene) => cutPower(scene, [scene.leader, ...scene.followers]),
  },
  'power-cut-behind': {
    what: 'a minority falls behind; a follower that kept up loses power, and comes back while the leader is dead',
    needs: ['disk', 'links'],
    async strike(scene) {
      const { leader, followers, cluster, hold } = scene;
      const behind = followers.slice(-Math.floor(followers.length / 2));
      let detail = '';
      await disturb(scene, bothWays(behind, cluster.brokers), { cut: true }, '', async () => {
        await hold();
        [{ detail }] = await Promise.all([cutPower(scene, [followers[0]]), leader.kill()]);
      });
      // What the leader had sent them is still on its way, and must stay there.
      return disturb(scene, bothWays(behind, [leader]), { cut: true }, detail, async () => {
        await followers[0].start();
        await hold();
      });
    },
  },
};

export const diskFaults: FaultKinds<Machine> = {
  'disk-nearly-full': {
    what: 'a disk says that it is full, and still takes writes',
    needs: ['disk'],
    strike: (scene) => turn(scene, [scene.victim], 'looksFull', 1, victimOf(scene)),
  },
  'disk-full': {
    what: 'no file of a broker can grow (ENOSPC), without warning',
    needs: ['disk'],
    strike: (scene) => breakDisk(scene, 'isFull'),
  },
  'sync-fails': {
    what: 'syncs of a broker fail (EIO)',
    needs: ['disk'],
    strike: (scene) => breakDisk(scene, 'syncFails'),
  },
  'sync-slow': {
    what: 'syncs of a broker take 100 to 900 ms',
    needs: ['disk'],
    strike(scene) {
      const delayMs = scene.random.integer(100, 900);
      return turn(
        scene,
        [scene.victim],
        'syncDelayMs',
        delayMs,
        `${victimOf(scene)}, ${delayMs} ms`,
      );
    },
  },
};

export const clockFaults: FaultKinds<Machine> = {
  'clock-jump': {
    what: 'the clock of one broker, or of all, is wrong by an hour or by 400 days for a while',
    needs: ['clock'],
    strike(scene) {
      const { random, leader, followers, victim } = scene;
      const hours = random.pick([-1, 1, 400 * 24]);
      const [machines, who] = random.withProbability(0.5)
        ? [[victim], victimOf(scene)]
        : [[leader, ...followers], 'all brokers'];
      return turn(scene, machines, 'clockOffsetS', hours * 3600, `${who}, by ${hours} h`);
    },
  },
};
