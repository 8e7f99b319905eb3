import { type AdminCalls } from './admin-calls.js';
import { type ConnectedClients, mergeClients, type WireClients } from './connected-clients.js';
import { diagnose, type Diagnosis, type WireHealth } from './diagnosis.js';
import { askEveryReplica } from './every-replica.js';
import { type FoundMessage } from './message-model.js';
import { MessageTail, type TailInput } from './message-tail.js';
import { type TransactionInfo } from './model.js';

/** What those need who look after a running cluster: `AdminClient.operations`. */
export class OperationsAdmin {
  readonly #calls: AdminCalls;

  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /** Whether all is well; else what is wrong, and what to do. @throws MqError as `AdminClient.groups` */
  async diagnose(): Promise<Diagnosis> {
    return diagnose(await askEveryReplica<WireHealth>(this.#calls, 'GetHealth', {}));
  }

  /** Clients that are connected to any broker, or hold messages. @param countMax up to 20,000 */
  async clients(
    only: { readonly group?: string; readonly topic?: string; readonly clientId?: string } = {},
    countMax = 20_000,
  ): Promise<ConnectedClients> {
    const groups = await askEveryReplica<WireClients>(this.#calls, 'ListClients', {
      ...only,
      countMax,
    });
    return mergeClients(groups.flat(), countMax);
  }

  /** Messages of a topic as they come, each queue in its order; none is consumed. @throws MqError TOPIC_NOT_FOUND */
  tail(input: TailInput): AsyncIterable<FoundMessage> {
    return new MessageTail(this.#calls, input).messages();
  }

  /**
   * Commits or rolls back in the place of a producer; the same decision again has no effect.
   * @throws MqError INVALID_TRANSACTION_ID after the contrary decision
   */
  decideTransaction(
    { brokerGroup, topic, transactionId }: TransactionInfo,
    commit: boolean,
  ): Promise<void> {
    return this.#calls.change('DecideTransaction', { topic, transactionId, commit }, brokerGroup);
  }
}
