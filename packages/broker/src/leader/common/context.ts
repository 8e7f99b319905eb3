import { type Clock, type Logger, type GroupMs } from '@raftmq/base';
import { type StoredHost } from '@raftmq/protocol';
import { type Tables } from '../../state/tables/tables.js';
import { type ConsumerOutcomes } from './consumer-outcomes.js';
import { type Leadership } from './leadership.js';
import { type MessagingProbe } from './probe.js';
import { type LogProgress, type RecordsProposer } from './proposals.js';
import { type MessagingSettings } from './settings.js';

/** What `MessagingService` gives to each of the leader's services. */
export interface LeaderContext {
  readonly tables: Tables;
  readonly state: LogProgress;
  readonly proposer: RecordsProposer;
  readonly leadership: Leadership;
  /** The broker group's clock. */
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
  readonly settings: MessagingSettings;
  readonly probe: MessagingProbe;
  readonly outcomes: ConsumerOutcomes;
  /** The name of the broker group; part of every receipt handle and recall handle. */
  readonly brokerGroup: string;
  /** The address that is written into stored messages. */
  readonly storeHost: () => StoredHost;
}
