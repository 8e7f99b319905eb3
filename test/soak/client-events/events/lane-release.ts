import { setTimeout as pause } from 'node:timers/promises';
import { type ClusterEvent } from '../event.js';

/** The time for which the canaries run with each rule. */
const STEP_MS = 8_000;

export const laneRelease: ClusterEvent = {
  name: 'lane-release',
  title: 'A release with a lane',
  description:
    'Each group of push, simple or POP consumers gets a lane and a canary. The lane gets no message, then 50% and 100%, and is then closed while its canary still runs. The group and its canary count as one consumer.',
  kind: 'operation',
  async run({ site, applications }) {
    const { lanes } = site.admin;
    const all = applications.flatMap((application) =>
      application.laneGroups.map((group) => ({ application, group, name: `${group}-canary` })),
    );
    const openAll = (rule: { where: string } | { percent: number }): Promise<unknown> =>
      Promise.all(all.map(({ name, group }) => lanes.open({ name, group, ...rule })));
    // A message of the lane would wait for the start of its canary.
    await openAll({ where: "env = 'canary'" });
    await Promise.all(
      all.map(({ application, group, name }) => application.startCanary(group, name)),
    );
    await pause(STEP_MS);
    for (const percent of [50, 100]) {
      await openAll({ percent });
      await pause(STEP_MS);
    }
    await Promise.all(all.map(({ name }) => lanes.close(name)));
  },
};
