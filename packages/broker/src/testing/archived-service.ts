import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { nodeDisk, silentLogger, systemClock } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';
import { ArchiveStore, writeArchiveFile, type ArchiveFileInfo } from '@raftmq/broker-store';
import { selectRecords } from '../archive/write/select-records.js';
import { ServiceFixture } from './service-fixture.js';

const SEGMENT_HEAD = Buffer.alloc(3 * 4096);

/** Test fixture: a messaging service whose log moves into real archive files, with a fake bucket. */
export class ArchivedService {
  f!: ServiceFixture;
  store!: ArchiveStore;
  /** Every read from the bucket awaits this. */
  bucketResponse = (): Promise<void> => Promise.resolve();
  bucketReads = 0;
  readonly #directory = mkdtempSync(join(tmpdir(), 'raftmq-archived-'));
  readonly #objects = new Map<string, Buffer>();

  async start(): Promise<this> {
    this.store = await ArchiveStore.open({
      disk: withFileRules(nodeDisk),
      directory: join(this.#directory, 'archive'),
      catalog: () => this.f?.state.tables.archive.catalog ?? { startPosition: 0, endPosition: 0 },
      clock: systemClock,
      logger: silentLogger,
    });
    this.store.readRemote = async ({ name }, part, at, sizeBytes) => {
      this.bucketReads++;
      await this.bucketResponse();
      return this.#objects.get(`${name}.${part}`)!.subarray(at, at + sizeBytes);
    };
    this.f = await ServiceFixture.start({ archive: this.store });
    return this;
  }

  /** Moves the whole log into a file in the bucket. The ConsumeQueues become empty. */
  async archive(): Promise<ArchiveFileInfo> {
    const {
      node: { log },
      state: { tables },
      consumeQueues,
    } = this.f;
    const { firstPosition: fromPosition, endPosition } = log;
    const { directory } = this.store;
    const name = `file-${endPosition}`;
    const path = join(this.#directory, 'segment');
    writeFileSync(path, Buffer.concat([SEGMENT_HEAD, ...log.entries.map(({ frame }) => frame)]));
    const topics = new Map(
      Array.from(tables.topics, ([topic, { epoch, config }]) => [
        topic,
        { epoch, isLite: config.type === 'LITE', startOffsets: [], commandsFromPosition: 0 },
      ]),
    );
    const inputs = { files: [], segments: [{ path, start: 0 }], topics };
    const job = { name, directory, fromPosition, endPosition, ...inputs };
    const file = { ...(await writeArchiveFile(nodeDisk, job, selectRecords)), location: name };
    for (const part of [`${name}.data`, `${name}.index`])
      this.#objects.set(part, readFileSync(join(directory, part)));
    await this.store.add(file);
    tables.archive.replace([], file, 0);
    await this.store.remove(name, 'data');
    log.firstPosition = endPosition;
    for (const queue of consumeQueues.queues())
      consumeQueues.forgetBelow(...queue, consumeQueues.maxOffset(...queue));
    return file;
  }

  /** @returns the function that ends the fault */
  async fault(
    kind: 'outage' | 'hang' | 'missing index',
    file: ArchiveFileInfo,
  ): Promise<() => Promise<void>> {
    if (kind === 'missing index') {
      await this.store.remove(file.name);
      const index = this.#objects.get(`${file.name}.index`)!;
      return () => this.store.receive(file, 'index', Readable.from([index]));
    }
    let end!: () => void;
    const ended = new Promise<void>((resolve) => (end = resolve));
    this.bucketResponse = () => (kind === 'hang' ? ended : Promise.reject(new Error('no route')));
    return () => {
      this.bucketResponse = () => ended;
      end();
      return ended;
    };
  }

  async close(): Promise<void> {
    this.f.service.stop();
    await this.store.close();
    rmSync(this.#directory, { recursive: true });
  }
}
