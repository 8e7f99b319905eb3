import { type Prng } from '@raftmq/base';
import { type SimNode } from './node.js';

/**
 * Picks a committed entry of a node that serves.
 * @returns what kills the node and starts it with a flipped bit in that entry. It does so once a later batch is durable, as damage in the
 *   last one looks like a torn write; and only in the last file, which a start reads (R24)
 */
export function planBitRot(node: SimNode, random: Prng): () => void {
  const { simProcess, disk, durableIndex } = node;
  const index = Math.min(durableIndex, node.driver!.status().commitIndex);
  const [entry] = node.read(index, index);
  return () => {
    if (entry === undefined || node.simProcess !== simProcess || node.durableIndex <= durableIndex)
      return;
    node.kill();
    const files = [...disk.directory.files()].filter(([path]) => /commitlog\/\d+$/.test(path));
    const [, inode] = files.reduce((last, file) => (file[0] > last[0] ? file : last));
    const entryAt = inode.read(0, inode.sizeBytes).indexOf(entry.frame);
    if (entryAt < 0) return node.boot();
    const at = entryAt + random.integer(0, entry.frame.length - 1);
    const bit = 1 << random.integer(0, 7);
    const flip = (): void => {
      inode.write(Buffer.of(inode.read(at, 1)[0]! ^ bit), at);
      inode.sync(inode.mark());
    };
    flip();
    node.boot(flip);
  };
}
