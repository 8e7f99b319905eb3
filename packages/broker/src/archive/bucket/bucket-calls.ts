import { MqError, type SchedulingClock } from '@raftmq/base';
import { type ArchiveFileInfo, type ArchivePart } from '@raftmq/broker-store';

export const PARTS: readonly ArchivePart[] = ['data', 'index'];

/** A transfer gets additional time for its size, at 256 KiB per second. */
const BYTES_PER_MS_MIN = 262;

export function objectOf(location: string, part: ArchivePart): string {
  return `${location}.${part}`;
}

/** One of the two objects of a file that has a location. */
export interface StoredObject {
  readonly file: ArchiveFileInfo;
  readonly part: ArchivePart;
}

export function pathOf({ file, part }: StoredObject): string {
  return objectOf(file.location, part);
}

/** The object that shows that a folder is the right one, also when all its other objects are gone. */
export function markerOf(location: string): string {
  return `${location.slice(0, location.lastIndexOf('/'))}/folder-marker`;
}

/** Joins `archiveBucket`, which may end with a slash, and a name. */
export function pathIn(archiveBucket: string, name: string): string {
  return `${archiveBucket.replace(/\/$/, '')}/${name}`;
}

/** The bucket has responded that an object does not exist, or is too short. */
export class ObjectMissing extends MqError {}

export class BucketTimeout extends MqError {
  constructor(path: string, timeoutMs: number) {
    super(
      'ARCHIVE_UNAVAILABLE',
      `no response for ${path} within ${timeoutMs} ms. Check the S3 server and the network.`,
    );
  }
}

/** Gives each request to the bucket a deadline. */
export class BucketCalls {
  isClosed = false;
  readonly #clock: SchedulingClock;
  readonly #timeoutMs: number;
  readonly #aborts = new Set<(error: Error) => void>();

  constructor(clock: SchedulingClock, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Rejects with {@link BucketTimeout} at the deadline, even if `call` ignores its signal. */
  async run<T>(
    path: string,
    sizeBytes: number,
    call: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    if (this.isClosed) throw stopping();
    const controller = new AbortController();
    let abort!: (error: Error) => void;
    const aborted = new Promise<never>((_, reject) => (abort = reject));
    aborted.catch(() => controller.abort());
    const timeoutMs = this.#timeoutMs + Math.floor(sizeBytes / BYTES_PER_MS_MIN);
    const cancel = this.#clock.setTimer(timeoutMs, () => abort(new BucketTimeout(path, timeoutMs)));
    this.#aborts.add(abort);
    try {
      return await Promise.race([aborted, call(controller.signal)]);
    } finally {
      cancel();
      this.#aborts.delete(abort);
    }
  }

  /** Fails all current and later calls. */
  close(): void {
    this.isClosed = true;
    for (const abort of this.#aborts) abort(stopping());
  }
}

function stopping(): MqError {
  return new MqError('ARCHIVE_UNAVAILABLE', 'this replica is stopping; try again');
}
