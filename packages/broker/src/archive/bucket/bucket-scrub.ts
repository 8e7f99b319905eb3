import { crc32 } from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type ArchivePart,
  type Verifiable,
  type VerifiedSlice,
} from '@raftmq/broker-store';
import { firstEndingAfter } from '../../state/combined-log.js';
import { ObjectMissing } from './bucket-calls.js';
import { type ObjectHealth, type ObjectHealthOptions } from './object-health.js';

type BucketScrubOptions = Pick<ObjectHealthOptions, 'remote' | 'table' | 'status'> & {
  readonly health: Pick<ObjectHealth, 'suspect' | 'damaged'>;
};

/** An object, and the checksum of its bytes before `at`. */
interface Place {
  readonly file: ArchiveFileInfo;
  readonly part: ArchivePart;
  readonly at: number;
  readonly checksum: number;
}

/**
 * The scrub's target for the bucket. The connected replicas divide the files among themselves by name,
 * and each verifies the whole checksums of its files. A cursor is `POSITION NAME PART OFFSET CHECKSUM`.
 */
export class BucketScrub implements Verifiable {
  readonly name = 's3';
  readonly isRemote = true;
  readonly #options: BucketScrubOptions;

  constructor(options: BucketScrubOptions) {
    this.#options = options;
  }

  sizeBytes(): number {
    const assigned = this.#options.table().catalog.files.filter(this.#assignment());
    return assigned.reduce((total, { data, index }) => total + data.sizeBytes + index.sizeBytes, 0);
  }

  unrepaired(): number {
    return this.#options.health.damaged.length;
  }

  async verify(cursor: string, bytesMax: number): Promise<VerifiedSlice> {
    const { remote, health } = this.#options;
    const place = this.#placeOf(cursor);
    if (place === null) return { next: null, sizeBytes: 0, damaged: 0 };
    const { file, part, at } = place;
    const sizeBytes = Math.min(bytesMax, file[part].sizeBytes - at);
    const bytes = await remote.read(file, part, at, sizeBytes).catch((error: unknown) => {
      if (error instanceof ObjectMissing) return null;
      throw error;
    });
    const checksum = bytes === null ? null : crc32(bytes, place.checksum);
    if (checksum !== null && at + sizeBytes < file[part].sizeBytes)
      return {
        next: cursorOf({ file, part, at: at + sizeBytes, checksum }),
        sizeBytes,
        damaged: 0,
      };
    const isDamaged = checksum !== file[part].checksum;
    if (isDamaged) health.suspect(file, part);
    return { next: cursorAfter(place), sizeBytes, damaged: Number(isDamaged) };
  }

  /** The cursor after an object that cannot be read; null during an outage of the bucket. */
  skip(cursor: string): string | null {
    const place = this.#placeOf(cursor);
    return place === null || this.#options.remote.hasOutage(place.file) ? null : cursorAfter(place);
  }

  #assignment(): (file: ArchiveFileInfo) => boolean {
    const { id, peersConnected } = this.#options.status();
    const rank = peersConnected.filter((other) => other < id).length;
    return ({ name, location }) =>
      location !== '' && crc32(Buffer.from(name)) % (peersConnected.length + 1) === rank;
  }

  #placeOf(cursor: string): Place | null {
    const [position, name, part, at, checksum] = cursor.split(' ');
    const { files } = this.#options.table().catalog;
    const isAssigned = this.#assignment();
    for (let i = firstEndingAfter(files, Number(position)); i < files.length; i++) {
      const file = files[i]!;
      if (file.name === name && file.location !== '')
        return { file, part: part as ArchivePart, at: Number(at), checksum: Number(checksum) };
      if (isAssigned(file)) return { file, part: 'data', at: 0, checksum: 0 };
    }
    return null;
  }
}

function cursorOf({ file, part, at, checksum }: Place): string {
  return [file.fromPosition, file.name, part, at, checksum].join(' ');
}

function cursorAfter({ file, part }: Place): string {
  if (part === 'index') return String(file.endPosition);
  return cursorOf({ file, part: 'index', at: 0, checksum: 0 });
}
