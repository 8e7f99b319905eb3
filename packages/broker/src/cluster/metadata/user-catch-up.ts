/*
 * A replica without a leader, such as a slave whose master is down or one that has just started,
 * gets no changes of users from its log. It reads them from every broker that it reaches, and keeps
 * them in memory (ADR 0037).
 *
 * Invariant: neither side writes to its log, so neither needs a leader.
 * test/integration/security/users-cluster.slow.test.ts checks this with a slave whose master is down.
 */

import { callerOf, type AuditLog } from '@raftmq/auth';
import { errorText, MqError, PeriodicTask, type Clock, type Logger } from '@raftmq/base';
import { type peerProto, type RpcChannel, type UnaryHandlers, type UnaryStub } from '@raftmq/rpc';
import { isUserRecord } from '../../leader/users/user-records.js';
import { type UserStore } from '../../leader/users/user-store.js';
import { PEER_SERVICE } from '../peers/peer-calls.js';
import { type MetadataExchange } from './metadata-exchange.js';

export interface UserCatchUpOptions {
  readonly cluster: string;
  readonly store: Pick<UserStore, 'isReady' | 'learn'>;
  readonly exchange: Pick<MetadataExchange, 'differences' | 'readDifferences'>;
  readonly freshness: { readonly isCurrent: boolean; confirm(): void };
  /** The addresses of all other brokers of the cluster. */
  readonly brokers: () => Promise<readonly string[]>;
  readonly channel: (address: string) => RpcChannel;
  readonly audit: Pick<AuditLog, 'changed'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const INTERVAL_MS = 1_000;
const CALL_TIMEOUT_MS = 1_000;

export class UserCatchUp {
  readonly task: PeriodicTask;
  readonly #options: UserCatchUpOptions;
  /** Ends after all rounds that have been requested. */
  #rounds = Promise.resolve();
  #isRoundWaiting = false;

  constructor(options: UserCatchUpOptions) {
    const { clock, store, freshness } = options;
    this.#options = options;
    const run = (): Promise<void> | undefined =>
      store.isReady && freshness.isCurrent ? undefined : this.run();
    this.task = new PeriodicTask({ clock, intervalMs: INTERVAL_MS, run });
  }

  /**
   * Resolves when this replica has every change that a reachable broker had at the time of the
   * call, even if its log still counts as current: it may have lost its leader seconds ago.
   * Never rejects.
   */
  run(): Promise<void> {
    if (this.#isRoundWaiting) return this.#rounds;
    this.#isRoundWaiting = true;
    return (this.#rounds = this.#rounds.then(async () => {
      this.#isRoundWaiting = false;
      const addresses = await this.#options.brokers();
      // After a shutdown, a call would open a channel that nothing closes.
      if (this.task.isStarted) await Promise.all(addresses.map((one) => this.#readFrom(one)));
    }));
  }

  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    const { cluster, store, exchange, freshness, audit } = this.#options;
    return {
      ReadUserRecords: {
        unary: (request, context) => {
          if (request.cluster !== cluster)
            throw new MqError('BAD_REQUEST', `this broker is not in cluster ${request.cluster}`);
          const { buckets, records } = exchange.differences(request);
          const isCurrent = store.isReady && freshness.isCurrent;
          const users = records.filter(isUserRecord);
          // A broker that already has these records gets none, and leaves no event.
          if (users.length > 0)
            void audit.changed(
              callerOf(context),
              { resource: 'User:*', details: { readOnly: true }, repeats: 'stream' },
              { result: 'success', error: '' },
            );
          return { buckets, records: users, isCurrent };
        },
      },
    };
  }

  async #readFrom(address: string): Promise<void> {
    const { cluster, store, exchange, freshness, channel, logger } = this.#options;
    let isCurrent = true;
    try {
      const stub: UnaryStub<peerProto.Peer> = channel(address).service(PEER_SERVICE);
      const batches = exchange.readDifferences(async (position) => {
        const settings = { deadlineMs: Date.now() + CALL_TIMEOUT_MS };
        const response = await stub.unary('ReadUserRecords', { cluster, ...position }, settings);
        isCurrent &&= response.isCurrent;
        return response;
      });
      for await (const records of batches) store.learn(records.filter(isUserRecord));
      if (isCurrent) freshness.confirm();
    } catch (error) {
      logger.debug({ address, error: errorText(error) }, 'failed to read users from a broker');
    }
  }
}
