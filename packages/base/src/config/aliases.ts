/*
 * Former names of settings, commands, flags and flag values. They are still accepted, but help,
 * shell completion and docs do not show them.
 * This is the only place that may contain a former name.
 */

/**
 * Former name of a setting, and its current name. Covers flags, variables and files.
 *
 * Never remove or reorder an entry: a live setting is stored in the replicated metadata under its
 * first name, so that brokers of all versions read the same record.
 */
export const SETTING_ALIASES: Readonly<Record<string, string>> = {
  readyLagEntriesMax: 'maxReadyLagEntries',
  receiveFrameBytesMax: 'maxReceiveFrameBytes',
  connectionsMax: 'maxConnections',
  clientsMax: 'maxClients',
  clientStreamsMax: 'maxClientStreams',
  settingsBytesMax: 'maxSettingsBytes',
  settingsPerMinuteMax: 'maxSettingsPerMinute',
  forwardInFlightMax: 'maxInflightForwards',
  requestTimeoutMaxMs: 'maxRequestTimeoutMs',
  autoCreateGroupsMax: 'maxAutoCreatedGroups',
  openMessagesMax: 'maxOpenMessages',
  pollersPerQueueMax: 'maxPollersPerQueue',
  pollersMax: 'maxPollers',
  renewClientsMax: 'maxRenewClients',
  liteTopicsMax: 'maxLiteTopics',
  liteSubscriptionsMax: 'maxLiteSubscriptions',
  transactionPendingMax: 'maxPendingTransactions',
  transactionParkedMax: 'maxParkedTransactions',
  transactionOutcomesMax: 'maxTransactionOutcomes',
  timerDelayMaxMs: 'maxTimerDelayMs',
  timersMax: 'maxTimers',
  timersLoadedMax: 'maxLoadedTimers',
  timersLoadedBytesMax: 'maxLoadedTimerBytes',
  checkpointRowsMax: 'maxCheckpointRows',
  sendDedupMax: 'maxSendDedupEntries',
  queryMessagesMax: 'maxQueryMessages',
  traceScanBytesMax: 'maxTraceScanBytes',
  queriesMax: 'maxQueries',
  asyncLagMaxMs: 'maxAsyncLagMs',
  batchBytesMax: 'maxBatchBytes',
  batchRecordsMax: 'maxBatchRecords',
  proposalQueueBytesMax: 'maxQueuedProposalBytes',
  proposalQueueMax: 'maxQueuedProposals',
  uncommittedEntriesMax: 'maxUncommittedEntries',
  noQuorumPendingMax: 'maxPendingWithoutQuorum',
  groupsMax: 'maxGroups',
  topicsMax: 'maxTopics',
  queryAnswerBytesMax: 'maxQueryResponseBytes',
  trustLogAfterPowerCut: 'trustLogAfterPowerLoss',
  group: 'brokerGroup',
};

type Aliases = Readonly<Record<string, string>>;

/** Former name of a command, and its current name. */
export const COMMAND_ALIASES: Aliases = {
  'cluster retire': 'cluster decommission',
};

/** Per command: former name of a flag, and its current name. */
export const FLAG_ALIASES: Readonly<Record<string, Aliases>> = {
  'topic create': { group: 'broker-group' },
  backup: { group: 'broker-group' },
  restore: { group: 'broker-group' },
  'raft add': { patience: 'timeout' },
  'raft remove': { patience: 'timeout' },
  'raft replace': { patience: 'timeout' },
  migrate: { calm: 'quiet-period' },
  chaos: { patience: 'timeout' },
  sim: { plant: 'mutation' },
};

/** Per command and flag: former value, and the current value. Applies to each item of a list. */
export const VALUE_ALIASES: Readonly<Record<string, Aliases>> = {
  'chaos --mix': {
    'power-cut': 'power-loss',
    'power-cut-all': 'power-loss-all',
    'power-cut-behind': 'power-loss-behind',
  },
  'sim --mutation': {
    'power-cuts-forgotten': 'power-loss-ignored',
    'log-always-anew': 'log-always-restarted',
    'new-home-hasty': 'new-owner-too-early',
    'homes-unchecked': 'placement-unchecked',
    'retired-too-soon': 'decommissioned-too-soon',
    'homes-where-leaders-are': 'placement-on-live-leaders',
  },
};

const FORMER_NAMES = Object.keys(SETTING_ALIASES);

/** Returns the current name for a former name of a setting, and any other name unchanged. */
export function currentSettingName(name: string): string {
  return Object.hasOwn(SETTING_ALIASES, name) ? SETTING_ALIASES[name]! : name;
}

/** Returns all names of a setting, oldest first. The last one is `currentName`. */
export function settingNames(currentName: string): readonly string[] {
  return [...FORMER_NAMES.filter((name) => SETTING_ALIASES[name] === currentName), currentName];
}
