import { onCluster } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { type ScrubPass } from '@raftmq/broker-store';
import { type adminProto } from '@raftmq/rpc';
import { type Scrub } from '../../maintenance/damage/scrub.js';
import { operations } from './operation.js';

const BYTES_PER_SECOND_MIN = 64 * 1024;

export const SCRUB_OPERATIONS = operations({
  StartScrub: {
    runsOn: 'replica',
    permission: () => [onCluster('Update')],
    audit: ({ bytesPerSecond }) => ({ resource: 'Cluster', details: { bytesPerSecond } }),
    handle: async ({ scrub }, { bytesPerSecond }) => {
      if (bytesPerSecond < BYTES_PER_SECOND_MIN)
        throw new MqError(
          'BAD_REQUEST',
          `the rate of a scrub is ${bytesPerSecond} bytes per second; it must be at least ${BYTES_PER_SECOND_MIN}`,
        );
      await scrub.request(bytesPerSecond);
      return statusOf(scrub);
    },
  },
  GetScrubStatus: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    isDiagnostic: true,
    audit: null,
    handle: ({ scrub }) => statusOf(scrub),
  },
});

function statusOf(scrub: Scrub): Omit<adminProto.ScrubStatus, 'result'> {
  const { current, last } = scrub.passes;
  return { current: passOf(current), last: passOf(last), unrepaired: damageOf(scrub.unrepaired()) };
}

function passOf(pass: ScrubPass | null): adminProto.ScrubPass | null {
  if (pass === null) return null;
  const requested = pass.requestedBytesPerSecond > 0;
  const damage = damageOf(Object.entries(pass.damage));
  return { ...pass, requested, damage, incomplete: pass.isIncomplete };
}

function damageOf(counts: Iterable<readonly [string, number]>): adminProto.ScrubDamage[] {
  return [...counts].flatMap(([target, count]) => (count === 0 ? [] : { target, count }));
}
