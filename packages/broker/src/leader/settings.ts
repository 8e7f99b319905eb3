import { type SettingsOf } from '@raftmq/base';
import { messagingSettings } from './common/settings.js';
import { liteSettings } from './lite/settings.js';
import { transactionSettings } from './transactions/settings.js';

/** The settings of all parts of the messaging service. */
export const messagingServiceSettings = {
  ...messagingSettings,
  ...liteSettings,
  ...transactionSettings,
};

export type MessagingServiceSettings = SettingsOf<typeof messagingServiceSettings>;
