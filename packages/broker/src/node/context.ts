import { type Clock, type Lifecycle, type Logger } from '@raftmq/base';
import { type GroupAddresses } from '../cluster/nameservers/addresses.js';
import { type CopyGuard } from '../cluster/replicas/copy-guard.js';
import { type BrokerSettings } from '../config/settings.js';
import { type GroupClock } from '@raftmq/raft';

/** What `Broker` gives to each part that it opens. */
export interface NodeContext {
  readonly settings: BrokerSettings;
  readonly addresses: GroupAddresses;
  readonly copyGuard: CopyGuard;
  /** The machine's clock, for requests and their deadlines. */
  readonly clock: Clock;
  /** The broker group's clock, for timestamps and due times in the log. */
  readonly groupClock: GroupClock;
  readonly logger: Logger;
  readonly lifecycle: Lifecycle;
}
