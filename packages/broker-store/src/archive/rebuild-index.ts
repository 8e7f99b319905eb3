import { crc32, type Slicer } from '@raftmq/base';
import { eachRecord, type DataBlock } from './data-format.js';
import { IndexBuilder, type NewExtent } from './index-builder.js';
import { type PartWriter } from './part.js';
import { type ArchiveFileInfo } from './ports.js';

/** Writes the index part that the job wrote for these blocks, which are all those of the file. */
export async function writeIndexOf(
  file: ArchiveFileInfo,
  blocks: AsyncIterable<DataBlock>,
  part: PartWriter,
  { pageRows, slicer }: { readonly pageRows: number; readonly slicer: Slicer },
): Promise<void> {
  const index = new IndexBuilder(part, pageRows, (steps) => slicer.run(steps));
  const lastExtents = new Map<string, NewExtent>();
  for await (const block of blocks) {
    const { at, sizeBytes, count, recordBytes, fromOffset } = block;
    const queue = `${block.topic}/${block.queueId}`;
    const last = lastExtents.get(queue);
    const continues = last !== undefined && last.fromOffset + last.count === fromOffset;
    const extent = continues ? last : index.addExtent(block, fromOffset);
    lastExtents.set(queue, extent);
    const checksum = crc32(block.stored);
    extent.blocks.push({ firstRow: 0, count, recordBytes, at, sizeBytes, checksum });
    await eachRecord(block, (bytes, from, command) =>
      index.addRecord(extent, bytes, from, command),
    );
    if (slicer.isDue) await slicer.pause();
  }
  await index.write(file);
}
