/* `raftmq raft accept-loss` for archive files of which no replica has an intact copy. */

import { eachInSteps, errorText, runYielding, type Logger, type Steps } from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type ArchiveFiles,
  type CommitLog,
  type PositionRange,
} from '@raftmq/broker-store';
import { type RaftDriver } from '@raftmq/raft';
import { type adminProto } from '@raftmq/rpc';
import { type PeerCalls } from '../../cluster/peers/peer-calls.js';
import { type Archiver } from '../../leader/archive/archiver.js';
import { type ObjectHealth } from '../../leader/tier/object-health.js';
import { type Tables } from '../../state/tables/tables.js';
import { type LostFiles } from '../damage/loss-acceptance.js';
import { refusal } from '../damage/loss-plan.js';
import { type ArchiveCopies } from './copies.js';
import { type ArchivePeers } from './options.js';
import { keepPartialCopies } from './partial-copies.js';

interface ArchiveLossOptions {
  readonly settings: { readonly brokerGroup: string };
  readonly archive: ArchiveFiles;
  readonly log: CommitLog;
  readonly state: { readonly tables: Tables };
  readonly driver: Pick<RaftDriver, 'status'>;
  readonly copies: Pick<ArchiveCopies, 'lostWithout'>;
  readonly archiver: Pick<Archiver, 'salvage'>;
  readonly objects: Pick<ObjectHealth, 'confirmLoss'>;
  readonly peers: ArchivePeers;
  readonly calls: Pick<PeerCalls, 'ask'>;
  readonly faults: { readonly lossAccepted: () => void };
  readonly logger: Logger;
}

/** Further files need another request, so that each ends within its deadline. */
const FILES_MAX = 200;
const KEEP_TIMEOUT_MS = 5_000;
const EXTENTS_PER_STEP = 256;

export class ArchiveLoss {
  readonly #options: ArchiveLossOptions;

  constructor(options: ArchiveLossOptions) {
    this.#options = options;
  }

  /** @throws MqError PRECONDITION_FAILED if a replica may have a copy, or this one does not lead */
  async find(): Promise<LostFiles> {
    const { settings, archive, driver, copies } = this.#options;
    const lost = await copies.lostWithout(null);
    const files = lost.files.slice(0, FILES_MAX);
    if (files.length > 0 && lost.silent.length > 0)
      throw refusal(
        `replica ${lost.silent.join(', ')} of ${settings.brokerGroup} does not respond, and may have an intact copy. Start it; if its disk is gone, start it with an empty data directory`,
      );
    if (files.length > 0 && !driver.status().writable)
      throw refusal(
        `only the leader of ${settings.brokerGroup} can give up archive files: run the command again when "raftmq raft status" shows one`,
      );
    await this.#options.objects.confirmLoss(files);
    return {
      archiveFiles: files.map(({ name, fromMs, throughMs }) => ({
        name,
        fromMs,
        throughMs,
        hasIndex: archive.holds(name, 'index'),
      })),
      queues: await runYielding(this.#offsetsIn(files)),
    };
  }

  /** Replaces each file with what this replica can still read of it. */
  async accept({ archiveFiles }: LostFiles): Promise<void> {
    const { archiver, faults, logger, state, driver, calls } = this.#options;
    const { id: ownId, members } = driver.status();
    const ranges = archiveFiles.flatMap(({ name }) => state.tables.archive.file(name) ?? []);
    await this.keepPartialCopies(ranges);
    for (const { id } of members.filter((member) => member.id !== ownId))
      if ((await calls.ask(id, 'KeepPartialCopies', { ranges }, KEEP_TIMEOUT_MS)) === null)
        throw refusal(
          `replica ${id} did not set its partial copies aside, so nothing was given up: read its log, and run the command again`,
        );
    for (const { name, fromMs, throughMs } of archiveFiles) {
      await archiver.salvage(name);
      logger.error(
        { file: name, fromMs, throughMs },
        'loss of an archive file accepted by an operator',
      );
      faults.lossAccepted();
    }
  }

  /** @throws MqError PRECONDITION_FAILED after an error of the disk */
  async keepPartialCopies(ranges: readonly PositionRange[]): Promise<void> {
    const { archive, log, logger } = this.#options;
    try {
      await keepPartialCopies(archive, log, ranges);
    } catch (error) {
      logger.error({ error: errorText(error) }, 'partial copies cannot be set aside');
      throw refusal(
        `partial copies cannot be set aside (${errorText(error)}): check the disk, and run the command again`,
      );
    }
  }

  /** For each queue, one range with its live messages in these files. */
  *#offsetsIn(files: readonly ArchiveFileInfo[]): Steps<adminProto.LostOffsets[]> {
    const { archive, state } = this.#options;
    const queues = new Map<string, adminProto.LostOffsets>();
    for (const { name } of files) {
      const extents = archive.holds(name, 'index') ? archive.extents(name) : null;
      yield* eachInSteps(extents ?? [], EXTENTS_PER_STEP, (extent) => {
        const { topic, queueId } = extent;
        const row = state.tables.topics.get(topic);
        const queue = row?.epoch === extent.topicEpoch ? row.queues[queueId] : undefined;
        const endOffset = extent.fromOffset + extent.count;
        if (queue === undefined || endOffset <= queue.startOffset) return;
        const fromOffset = Math.max(
          (queues.get(queue.key) ?? extent).fromOffset,
          queue.startOffset,
        );
        queues.set(queue.key, { topic, queueId, fromOffset, endOffset });
      });
      yield;
    }
    return [...queues.values()];
  }
}
