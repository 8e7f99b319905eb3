import { nodeDisk, type Logger } from '@raftmq/base';
import { hasMoved, hostFile, hostLocationOf, type HostRecord } from '@raftmq/broker-store';
import { type WitnessSettings } from './settings.js';

/**
 * Keeps suspected copies away from the witness of their original (ADR 0110). A witness has no
 * NameServers to compare. Instead, it records where it has served a replica that is no copy, and
 * serves copies only elsewhere: it has then moved or been copied together with them.
 */
export class WitnessCopyGuard {
  readonly #file: ReturnType<typeof hostFile>;
  readonly #here: HostRecord;
  #servesOriginal: boolean;
  #saved = Promise.resolve();

  private constructor(file: ReturnType<typeof hostFile>, here: HostRecord, isRecorded: boolean) {
    this.#file = file;
    this.#here = here;
    this.#servesOriginal = isRecorded;
  }

  /** Reads the record in the locked data directory. */
  static async open(
    { dataDir, cluster }: WitnessSettings,
    logger: Logger,
  ): Promise<WitnessCopyGuard> {
    const file = hostFile({ disk: nodeDisk, directory: dataDir, logger });
    const location = await hostLocationOf(dataDir, '');
    const here = { ...location, cluster, namesrvAddr: [], peers: [], floatingAddress: '' };
    const before = await file.load();
    return new WitnessCopyGuard(file, here, before !== null && !hasMoved(before, here));
  }

  /** Call it for each authenticated handshake. @returns null if the caller is served */
  refusalOf(copyNote: string): Error | null {
    if (copyNote === '' && !this.#servesOriginal) {
      this.#servesOriginal = true;
      this.#saved = this.#file.save(this.#here);
    }
    if (copyNote === '' || !this.#servesOriginal) return null;
    return new Error(
      'this replica may run on a copy of a data directory, and the witness has served the original at this place; see "raftmq doctor"',
    );
  }

  close(): Promise<void> {
    return this.#saved;
  }
}
