import { bytes, count, flag, ms, subject, text, type SettingsOf } from '@raftmq/base';
import { DEFAULT_DELAY_LEVELS, protocolLimits } from '@raftmq/protocol';

const MIB = 1024 * 1024;

/** Settings for delayed messages. */
export const timerSettings = subject('Delayed messages', {
  maxTimerDelayMs: ms({
    default: protocolLimits.delayMsMax,
    min: 1_000,
    max: 3_650 * 86_400_000,
    scope: 'cluster',
    doc:
      'Maximum delay of a delayed message. A send with a later delivery time fails with ' +
      'ILLEGAL_DELIVERY_TIME.',
  }),
  maxTimers: count({
    default: 20_000_000,
    min: 1,
    max: 1_000_000_000,
    scope: 'cluster',
    doc:
      'Maximum pending delayed messages per broker group; they are stored on disk. Further ' +
      'sends of delayed messages fail with TOO_MANY_REQUESTS.',
  }),
  maxLoadedTimers: count({
    default: 20_000,
    min: 64,
    max: 1_000_000,
    advanced: true,
    doc:
      'Maximum delayed messages that the leader keeps in memory, earliest due time first. A ' +
      'lower value causes more disk reads when many are due at once.',
  }),
  maxLoadedTimerBytes: bytes({
    default: 32 * MIB,
    min: 16 * MIB,
    max: 1024 * MIB,
    advanced: true,
    doc: 'Maximum size of the delayed messages that the leader keeps in memory.',
  }),
  recallEnable: flag({
    default: true,
    scope: 'cluster',
    doc: 'Allow producers to recall delayed messages before their delivery time.',
  }),
  messageDelayLevel: text({
    default: DEFAULT_DELAY_LEVELS,
    scope: 'cluster',
    doc:
      'Delays for the delay levels 1, 2, 3 … of remoting producers: numbers with the unit s, m, ' +
      'h or d, separated by spaces. Level 0 means no delay; a level above the last uses the ' +
      'last delay.',
  }),
});

export type TimerSettings = SettingsOf<typeof timerSettings>;
