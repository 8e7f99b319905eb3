/* `raftmq raft accept-loss` for the blocks of archive files of which no source has an intact copy. */

import { errorText, type Logger } from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type CommitLog,
  type PositionRange,
  type ReadCopy,
} from '@raftmq/broker-store';
import { type adminProto } from '@raftmq/rpc';
import { type PeerCalls } from '../cluster/peers/peer-calls.js';
import { type Archiver } from './write/archiver.js';
import { type ObjectHealth } from './bucket/object-health.js';
import { type LostFiles } from '../maintenance/damage/loss-acceptance.js';
import { refusal } from '../maintenance/damage/loss-plan.js';
import { type ArchiveCopies } from './copies.js';
import { lossOf, type FileLoss } from './fetch/lost-messages.js';
import { type SyncContext } from './fetch/options.js';
import { PartCopies } from './fetch/part-copies.js';
import { keepPartialCopies } from './fetch/partial-copies.js';
import { peerInputsOf } from './fetch/peer-inputs.js';

interface ArchiveLossOptions extends Pick<SyncContext, 'archive' | 'state' | 'driver' | 'peers'> {
  readonly settings: { readonly brokerGroup: string };
  readonly log: CommitLog;
  readonly copies: Pick<ArchiveCopies, 'lostWithout'>;
  readonly archiver: Pick<Archiver, 'repair'>;
  readonly objects: Pick<ObjectHealth, 'confirmLoss'>;
  readonly calls: Pick<PeerCalls, 'ask'>;
  readonly faults: { readonly lossAccepted: () => void };
  readonly logger: Logger;
}

/** Further files need another request, so that each ends within its deadline. */
const FILES_MAX = 200;
const READ_BYTES_MAX = 512 * 1024 * 1024;
const KEEP_TIMEOUT_MS = 5_000;

export class ArchiveLoss {
  readonly #options: ArchiveLossOptions;

  constructor(options: ArchiveLossOptions) {
    this.#options = options;
  }

  /** @throws MqError PRECONDITION_FAILED if a source may have a copy, or this replica does not lead */
  async find(): Promise<LostFiles> {
    const { settings, driver, copies } = this.#options;
    const { files, silent } = await copies.lostWithout(null);
    if (files.length > 0 && silent.length > 0)
      throw refusal(
        `replica ${silent.join(', ')} of ${settings.brokerGroup} does not respond, and may have an intact copy. Start it; if its disk is gone, start it with an empty data directory`,
      );
    if (files.length > 0 && !driver.status().writable)
      throw refusal(
        `only the leader of ${settings.brokerGroup} can give up archive files: run the command again when "raftmq raft status" shows one`,
      );
    const losses = await this.#lossesOf(files);
    await this.#options.objects.confirmLoss([...losses.keys()]);
    const { corrections } = this.#options.state.tables.clock;
    return {
      archiveFiles: [...losses].map(([{ name, fromMs, throughMs }, { isListed }]) => ({
        name,
        fromMs: corrections.toWallMs(fromMs),
        throughMs: corrections.toWallMs(throughMs),
        hasIndex: isListed,
      })),
      queues: joined([...losses.values()].flatMap(({ queues }) => queues)),
    };
  }

  /** Replaces each file with the records that any source still has of it. */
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
      const file = state.tables.archive.file(name);
      if (file === undefined)
        throw refusal(
          `archive file ${name} was replaced, or the leader still waits for a replica that has its log segments; run the command again in a minute`,
        );
      const inputs = await peerInputsOf(this.#options, file);
      await archiver.repair(name, await this.#copiesOf(file), true, inputs);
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

  /** Leaves out the files that the broker repairs by itself. */
  async #lossesOf(files: readonly ArchiveFileInfo[]): Promise<Map<ArchiveFileInfo, FileLoss>> {
    const { repair } = this.#options.archive;
    const losses = new Map<ArchiveFileInfo, FileLoss>();
    let readBytes = 0;
    for (const file of files) {
      const damage = await repair.findDamage(file, await this.#copiesOf(file));
      const loss = await lossOf(this.#options, file, damage);
      if (loss === null) continue;
      losses.set(file, loss);
      readBytes += damage.reduce((rest, { sizeBytes }) => rest - sizeBytes, file.data.sizeBytes);
      if (losses.size === FILES_MAX || readBytes >= READ_BYTES_MAX) break;
    }
    return losses;
  }

  /** A read fails if any source does, because an outage must not add to the loss. */
  async #copiesOf(file: ArchiveFileInfo): Promise<ReadCopy[]> {
    const requireAll = (): void => {
      if (copies.silence === '') return;
      throw refusal(
        `a source that may have blocks of archive file ${file.name} cannot be read (${copies.silence}): make it available, and run the command again`,
      );
    };
    const copies = new PartCopies(this.#options, file, false, (read) => read().finally(requireAll));
    requireAll();
    return copies.of('data');
  }
}

/** Joins the adjacent ranges of each queue, which must be in offset order. */
function joined(ranges: readonly adminProto.LostOffsets[]): adminProto.LostOffsets[] {
  const queues = new Map<string, adminProto.LostOffsets[]>();
  for (const range of ranges) {
    const key = `${range.topic}/${range.queueId}`;
    const list = queues.get(key) ?? [];
    const { fromOffset } = list.at(-1)?.endOffset === range.fromOffset ? list.pop()! : range;
    list.push({ ...range, fromOffset });
    queues.set(key, list);
  }
  return [...queues.values()].flat();
}
