import { errorTable, MqError, type ErrorCode } from '@raftmq/base';
import {
  type ClientResponse,
  type ClientQuestion,
  type ClientQuestions,
} from '../clients/client-questions.js';
import { type ClientRegistry, type ConnectedMember } from '../clients/client-registry.js';
import { type PeerCalls } from './peer-calls.js';

/** Members of one consumer group that a replica names. */
export const MEMBERS_MAX = 64;

const FIND_TIMEOUT_MS = 1_000;
/** What the way to the replica that holds the client's stream may add. */
const WAY_MS = 1_000;

/** A member of a consumer group, and the replica that holds its stream. */
export interface ReachableMember extends ConnectedMember {
  readonly nodeId: number;
}

/** The way from the leader to consumers, wherever in the group their Telemetry streams end. */
export interface MemberLink {
  /** Members with an open stream, each once; replicas that do not answer are left out. */
  find(group: string): Promise<readonly ReachableMember[]>;
  /**
   * Hands a member a command and waits for its answer.
   * @throws MqError as {@link ClientQuestions.ask}; HA_NOT_AVAILABLE when the replica does not answer
   */
  ask(nodeId: number, question: ClientQuestion): Promise<ClientResponse>;
}

/** What a replica answers to AskClient: `error` is the code of the failure, '' when the client answered. */
export interface AskClientResponse extends ClientResponse {
  readonly error: string;
}

export class MemberFinder implements MemberLink {
  readonly #registry: ClientRegistry;
  readonly #questions: ClientQuestions;
  readonly #peers: PeerCalls;

  constructor(registry: ClientRegistry, questions: ClientQuestions, peers: PeerCalls) {
    this.#registry = registry;
    this.#questions = questions;
    this.#peers = peers;
  }

  async find(group: string): Promise<readonly ReachableMember[]> {
    const own = this.#registry.membersOf(group, MEMBERS_MAX);
    const others = await this.#peers.askOthers<{ members: readonly ConnectedMember[] }>(
      'FindMembers',
      { group, countMax: MEMBERS_MAX },
      FIND_TIMEOUT_MS,
    );
    const found = new Map<string, ReachableMember>();
    // A client that changed to another replica may be known at both for a moment.
    for (const { nodeId, response } of others)
      for (const member of response.members) found.set(member.clientId, { ...member, nodeId });
    for (const member of own) found.set(member.clientId, { ...member, nodeId: this.#peers.nodeId });
    return [...found.values()];
  }

  async ask(nodeId: number, question: ClientQuestion): Promise<ClientResponse> {
    if (nodeId === this.#peers.nodeId) return this.#questions.ask(question);
    const timeoutMs = question.timeoutMs + WAY_MS;
    const response = await this.#peers.ask<AskClientResponse>(
      nodeId,
      'AskClient',
      question,
      timeoutMs,
    );
    if (response === null) {
      throw new MqError(
        'HA_NOT_AVAILABLE',
        `replica ${nodeId}, to which client ${question.clientId} is connected, did not answer`,
      );
    }
    if (response.error === '') return response;
    const known = response.error in errorTable;
    throw new MqError(known ? (response.error as ErrorCode) : 'INTERNAL_ERROR', response.text);
  }
}
