import { TOOLS_GROUP } from '@raftmq/protocol';
import { type PreparePull, type PullRequest, type PullResult } from '../../messaging.js';
import { grpcClient, type PullClient } from '../consumers/client-kind.js';
import { type ClientManagedOffsets } from '../offsets/client-managed-offsets.js';
import { type ConsumerCalls } from './consumer-calls.js';

export interface PullCallsOptions {
  readonly offsets: ClientManagedOffsets;
  readonly consumers: Pick<ConsumerCalls, 'pull'>;
}

/** Handles the pulls of both protocols: checks the offset, reads, and records the next offset. */
export class PullCalls {
  readonly #options: PullCallsOptions;

  constructor(options: PullCallsOptions) {
    this.#options = options;
  }

  /**
   * Like `ConsumerCalls.pull`, but moves a consumer whose offset may predate a change.
   * @param commitOffset the offset that the consumer commits with this pull, if any
   */
  async pull(
    request: PullRequest,
    client: PullClient,
    commitOffset: number | null,
    prepare: PreparePull = (result) => result,
  ): Promise<PullResult> {
    const { offsets, consumers } = this.#options;
    if (request.group === TOOLS_GROUP) return prepare(await consumers.pull(request));
    while (offsets.resetting(request)) await offsets.resetting(request);
    const visit = offsets.beginPull(request, client, commitOffset);
    if ('records' in visit) return visit;
    const isOrdered = offsets.isOrdered(request, client);
    let result = prepare(await consumers.pull(isOrdered ? { ...request, isOrdered } : request));
    if (result instanceof Promise) result = await result;
    if (request.signal.aborted) return result;
    while (visit.entry.resetting !== null) await visit.entry.resetting;
    return offsets.endPull(visit, request.offset, result);
  }

  /** {@link pull} for a gRPC client. */
  pullAs(request: PullRequest, clientId: string, prepare?: PreparePull): Promise<PullResult> {
    return this.pull(request, grpcClient(clientId, request.user), null, prepare);
  }
}
