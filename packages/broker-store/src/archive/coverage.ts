import { type GroupMs } from '@raftmq/base';
import { type FileIndex } from './file-index.js';
import { checkSize, isHeld, type LocalFile, type LocalFiles } from './local-files.js';
import { unavailable } from './local-part.js';
import { firstWhere } from './paged-table.js';
import { isSamePart } from './part.js';
import { type ArchiveCatalog, type ArchiveFileInfo, type PositionRange } from './ports.js';

/** A local file with readable tables. `info` is from the catalog if the file is listed. */
export interface Source {
  readonly info: ArchiveFileInfo;
  readonly file: LocalFile;
  readonly tables: FileIndex;
}

/** A range of a listed file, and the file that describes its records; null if this replica has none. */
export interface Span extends PositionRange {
  readonly fromMs: GroupMs;
  readonly listed: ArchiveFileInfo;
  readonly source: Source | null;
}

/** @throws MqError ARCHIVE_UNAVAILABLE */
export function requireSource({ source, listed }: Span): Source {
  if (source !== null) return source;
  throw unavailable(`this replica has no readable copy of archive file ${listed.name}`);
}

/** Maps one version of the catalog to one version of the local files. */
export class Coverage {
  readonly catalog: ArchiveCatalog;
  readonly version: number;
  /** They cover the range of the catalog in order. */
  readonly spans: Span[] = [];
  readonly #local: LocalFiles;
  /** The local files by `fromPosition`. Built when a listed file is unreadable. */
  #starts: Map<number, Source[]> | undefined;

  constructor(catalog: ArchiveCatalog, local: LocalFiles) {
    this.catalog = catalog;
    this.#local = local;
    for (const listed of catalog.files) this.#cover(listed);
    this.version = local.version;
  }

  /** The index of the first span that ends after `position`. */
  indexAt(position: number): number {
    const { spans } = this;
    return firstWhere(0, spans.length, (i) => spans[i]!.endPosition > position);
  }

  spanAt(position: number): Span | undefined {
    return position >= this.catalog.startPosition ? this.spans[this.indexAt(position)] : undefined;
  }

  /** See `ArchiveFiles.sourcesOf`. */
  sourcesOf(listed: ArchiveFileInfo): readonly ArchiveFileInfo[] {
    const own = this.#own(listed);
    if (own !== null && isReadable(own)) return [listed];
    return this.#older(listed, isReadable).map(({ info }) => info);
  }

  /** The other files that can have a record of the span. A position has the same record in each. */
  alternatives({ listed, source }: Span, position: number): Source[] {
    // The intact files may end early, where the log takes over.
    const older = new Set([...this.#older(listed, isReadable), ...this.#older(listed, () => true)]);
    return [this.#own(listed), ...older].filter(
      (other): other is Source =>
        other !== null &&
        other.file !== source?.file &&
        other.info.fromPosition <= position &&
        position < other.info.endPosition,
    );
  }

  #own(info: ArchiveFileInfo): Source | null {
    const file = this.#local.files.get(info.name);
    if (file === undefined) return null;
    checkSize(file.data, info.data.sizeBytes);
    const { tables } = file;
    if (tables === null) return null;
    if (isSamePart(tables.info.index, info.index)) return { info, file, tables };
    file.index!.damaged('its checksum differs from the catalog');
    return null;
  }

  #cover(listed: ArchiveFileInfo): void {
    const own = this.#own(listed);
    if (own !== null && isReadable(own)) return this.#add(listed, own, listed);
    const intact = this.#older(listed, isReadable);
    const isComplete = intact.at(-1)?.info.endPosition === listed.endPosition;
    if (own !== null && !isComplete) return this.#add(listed, own, listed);
    // Lookups use the index of the span's source, so a damaged one is the last resort.
    const indexed = isComplete ? intact : this.#older(listed, ({ file }) => isHeld(file.index));
    const older = indexed.length > 0 ? indexed : this.#older(listed, () => true);
    for (const source of older) this.#add(listed, source, source.info);
    const last = older.at(-1)?.info;
    if (last === undefined) this.#add(listed, null, listed);
    else if (last.endPosition < listed.endPosition)
      this.#add(listed, null, {
        ...listed,
        fromPosition: last.endPosition,
        fromMs: last.throughMs,
      });
  }

  #add(listed: ArchiveFileInfo, source: Source | null, range: ArchiveFileInfo): void {
    const { fromPosition, endPosition } = range;
    const fromMs = Math.max(range.fromMs, this.spans.at(-1)?.fromMs ?? 0);
    this.spans.push({ fromPosition, endPosition, fromMs, listed, source });
  }

  /** The adjacent files within a listed file that reach furthest from its start. */
  #older(listed: ArchiveFileInfo, accepts: (source: Source) => boolean): Source[] {
    const starts = (this.#starts ??= sourcesByStart(this.#local));
    if (!starts.has(listed.fromPosition)) return [];
    const reachedBy = new Map<number, Source | null>([[listed.fromPosition, null]]);
    let end = listed.fromPosition;
    for (const position of reachedBy.keys()) {
      end = Math.max(end, position);
      for (const source of starts.get(position) ?? []) {
        const { info } = source;
        if (canReplace(info, listed) && accepts(source) && !reachedBy.has(info.endPosition))
          reachedBy.set(info.endPosition, source);
      }
    }
    const chain: Source[] = [];
    for (let last = reachedBy.get(end); last; last = reachedBy.get(last.info.fromPosition))
      chain.push(last);
    return chain.reverse();
  }
}

/** The output of an abandoned salvage job can lack messages that the listed file has. */
function canReplace(other: ArchiveFileInfo, listed: ArchiveFileInfo): boolean {
  return (
    other.name !== listed.name &&
    other.endPosition <= listed.endPosition &&
    (listed.hasLoss || !other.hasLoss)
  );
}

function isReadable({ info, file }: Source): boolean {
  return isHeld(file.index) && (isHeld(file.data) || info.location !== '');
}

function sourcesByStart(local: LocalFiles): Map<number, Source[]> {
  const starts = new Map<number, Source[]>();
  for (const file of local.files.values()) {
    const { tables } = file;
    if (tables === null) continue;
    const { info } = tables;
    if (!starts.has(info.fromPosition)) starts.set(info.fromPosition, []);
    starts.get(info.fromPosition)!.push({ info, file, tables });
  }
  return starts;
}
