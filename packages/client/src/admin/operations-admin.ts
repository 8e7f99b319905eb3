import { noTopic } from '@raftmq/protocol';
import { type AdminCalls, CHANGE_TIMEOUT_MS, resultError } from './admin-calls.js';
import { type ConnectedClients, mergeClients, type WireClients } from './connected-clients.js';
import { diagnose, type Diagnosis, type WireHealth } from './diagnosis.js';
import { askEveryReplica, outstanding } from './every-replica.js';
import { type FoundMessage } from './message-model.js';
import { MessageTail, type TailInput } from './message-tail.js';
import { type TransactionInfo } from './model.js';
import { leaderFirst } from './replica-view.js';
import { type WireAdminResult } from './wire.js';

/** A value that a setting has in some brokers. */
export interface SettingValue {
  readonly name: string;
  readonly value: string;
  /** `default`; `start`: flag, environment or file; `cluster`: set while they ran. */
  readonly source: string;
  /** It can be changed while they run. */
  readonly live: boolean;
  /** `broker-a/0`. */
  readonly replicas: readonly string[];
}

/** What a topic keeps; 0 = whatever the log keeps. */
export interface TopicRetention {
  readonly retentionMs: number;
  /** On each broker group. */
  readonly retentionBytes: number;
}

export interface TopicStorage extends TopicRetention {
  /** Of its stored messages in all broker groups, one replica of each. */
  readonly sizeBytes: number;
  /** It comes from samples. */
  readonly sizeEstimated: boolean;
}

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

  /** The settings that brokers work with, by name; and who did not tell, a sentence each. */
  async settings(): Promise<{
    readonly settings: readonly SettingValue[];
    readonly outstanding: readonly string[];
  }> {
    type Response = { readonly settings: readonly Omit<SettingValue, 'replicas'>[] };
    const replicas = (await askEveryReplica<Response>(this.#calls, 'ListSettings', {})).flat();
    const values = new Map<string, SettingValue>();
    for (const { brokerGroup, nodeId, response } of replicas) {
      for (const setting of response?.settings ?? []) {
        const key = JSON.stringify(setting);
        values.set(key, {
          ...setting,
          replicas: [...(values.get(key)?.replicas ?? []), `${brokerGroup}/${nodeId}`],
        });
      }
    }
    return {
      settings: [...values.values()].sort((a, b) => a.name.localeCompare(b.name)),
      outstanding: outstanding(replicas),
    };
  }

  /**
   * Changes a setting of all brokers for good; those that are away follow.
   * @param value as behind its flag; null = each goes back to what it was started with
   * @throws MqError BAD_REQUEST for a wrong name or value, and a setting that needs a restart
   */
  putSetting(name: string, value: string | null): Promise<void> {
    return this.#calls.change('PutSetting', { name, value: value ?? '' });
  }

  /** @throws MqError TOPIC_NOT_FOUND */
  async topicStorage(topic: string): Promise<TopicStorage> {
    const responses = await this.#askAbout<TopicStorage>('GetTopicStorage', { topic });
    const { retentionMs, retentionBytes } = responses[0]!;
    return {
      retentionMs,
      retentionBytes,
      sizeBytes: responses.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      sizeEstimated: responses.some(({ sizeEstimated }) => sizeEstimated),
    };
  }

  /** Older messages are dropped from now on, consumed or not. @throws MqError TOPIC_NOT_FOUND, BAD_REQUEST */
  putTopicRetention(topic: string, retention: TopicRetention): Promise<void> {
    return this.#calls.change(
      'PutTopicRetention',
      { topic, ...retention },
      undefined,
      'TOPIC_NOT_FOUND',
    );
  }

  /**
   * Drops the messages in the queues of a topic, or those stored before `beforeMs` (Unix milliseconds).
   * @returns how many, and the broker groups that are down and keep theirs
   * @throws MqError TOPIC_NOT_FOUND
   */
  async purgeTopic(
    topic: string,
    { beforeMs = -1, dryRun = false } = {},
  ): Promise<{ readonly messages: number; readonly down: readonly string[] }> {
    const down = (await this.#calls.knownGroups())
      .filter(({ isDown }) => isDown)
      .map(({ group }) => group);
    const request = { topic, beforeMs, dryRun };
    const responses = await this.#askAbout<{ messages: number }>('PurgeTopic', request);
    return { messages: responses.reduce((sum, { messages }) => sum + messages, 0), down };
  }

  /** The answers of all broker groups that have the topic, also of those that were not named to this client. */
  async #askAbout<T>(method: string, request: { readonly topic: string }): Promise<readonly T[]> {
    const responses: T[] = [];
    for (const group of await this.#calls.knownGroups()) {
      if (group.isDown) continue;
      const response = await this.#calls.unary<T & { result: WireAdminResult | null }>(
        leaderFirst(group),
        method,
        request,
        CHANGE_TIMEOUT_MS,
      );
      const failure = resultError(response.result);
      if (failure === null) responses.push(response);
      else if (failure.code !== 'TOPIC_NOT_FOUND') throw failure;
    }
    if (responses.length === 0) throw noTopic(request.topic);
    return responses;
  }
}
