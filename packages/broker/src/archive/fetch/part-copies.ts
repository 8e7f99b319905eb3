import { errorText } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchivePart, type ReadCopy } from '@raftmq/broker-store';
import { type NodeId } from '@raftmq/raft';
import { ObjectMissing } from '../bucket/bucket-calls.js';
import { type SyncContext } from './options.js';

/** The part in the archive of a replica, and two that it has set aside. */
const COPIES_OF_A_PEER = [0, 1, 2];
const EMPTY = Buffer.alloc(0);

/** Wraps each read. Its errors end the work that uses the copies. */
export type Supervise = (
  read: () => Promise<Buffer>,
  request: { readonly sizeBytes: number; readonly isRemote: boolean },
) => Promise<Buffer>;

type Sources = Pick<SyncContext, 'archive' | 'driver' | 'peers'>;

/**
 * Every copy of the parts of one file, for one attempt to read them: local ones, those of the other
 * replicas, and the objects in the bucket. A source that fails once reads as empty from then on.
 */
export class PartCopies {
  readBytes = 0;
  /** Why a source that may have a copy was not read, by its name. */
  readonly #silent = new Map<string, string>();
  readonly #sources: Sources;
  readonly #file: ArchiveFileInfo;
  readonly #supervise: Supervise;
  readonly #peerIds: readonly NodeId[];

  /** @param sparesLeader asks the leader last instead of first */
  constructor(
    sources: Sources,
    file: ArchiveFileInfo,
    sparesLeader = false,
    supervise: Supervise = (read) => read(),
  ) {
    this.#sources = sources;
    this.#file = file;
    this.#supervise = supervise;
    const { id: ownId, members, peersConnected, leaderId } = sources.driver.status();
    const rank = (id: NodeId): number => Number((id === leaderId) === sparesLeader);
    // A replica that is behind may not know the leader as a member.
    const isKnown = leaderId === null || members.some(({ id }) => id === leaderId);
    this.#peerIds = peersConnected
      .concat(isKnown ? [] : leaderId)
      .sort((a, b) => rank(a) - rank(b));
    for (const { id } of members)
      if (id !== ownId && !peersConnected.includes(id))
        this.#silent.set(`replica ${id}`, 'not connected');
  }

  /** Names the silent sources; '' if there are none. */
  get silence(): string {
    return [...this.#silent].map(([source, reason]) => `${source}: ${reason}`).join('; ');
  }

  /** The cheapest copy comes first. */
  async of(part: ArchivePart): Promise<ReadCopy[]> {
    const { archive, peers } = this.#sources;
    const { name, location } = this.#file;
    const local = await archive.repair.localCopies(name, part);
    const ofPeers = COPIES_OF_A_PEER.map((copy) =>
      this.#peerIds.map((id) =>
        this.#guarded(`replica ${id}`, true, (at, bytesMax) =>
          peers.read(id, { name, part, at, bytesMax, copy }),
        ),
      ),
    );
    const fromBucket: ReadCopy = (at, sizeBytes) => this.#readObject(part, at, sizeBytes);
    return [
      ...local.map((read) => this.#guarded('the local disk', false, read)),
      ...ofPeers[0]!,
      ...(location === '' ? [] : [this.#guarded('the bucket', true, fromBucket)]),
      ...ofPeers.slice(1).flat(),
    ];
  }

  #guarded(
    source: string,
    isRemote: boolean,
    read: (at: number, sizeBytes: number) => Promise<Buffer | null>,
  ): ReadCopy {
    const readOrEmpty = async (at: number, sizeBytes: number): Promise<Buffer> => {
      const bytes = await read(at, sizeBytes).catch(errorText);
      if (Buffer.isBuffer(bytes)) {
        this.readBytes += bytes.length;
        return bytes;
      }
      this.#silent.set(source, bytes ?? 'no response');
      return EMPTY;
    };
    return async (at, sizeBytes) =>
      this.#silent.has(source)
        ? EMPTY
        : this.#supervise(() => readOrEmpty(at, sizeBytes), { sizeBytes, isRemote });
  }

  /** The bucket returns only complete ranges, so the end of a short object takes several requests. */
  async #readObject(part: ArchivePart, at: number, sizeBytes: number): Promise<Buffer> {
    const { readRemote } = this.#sources.archive;
    if (readRemote === null) throw new Error('archiveBucket is not set');
    const read = (count: number): Promise<Buffer | null> =>
      readRemote(this.#file, part, at, count).catch((error: unknown) => {
        if (error instanceof ObjectMissing) return null;
        throw error;
      });
    let bytes = await read(sizeBytes);
    if (bytes === null && (await read(1)) === null) return EMPTY;
    while (bytes === null && (sizeBytes >>>= 1) > 0) bytes = await read(sizeBytes);
    return bytes ?? EMPTY;
  }
}
