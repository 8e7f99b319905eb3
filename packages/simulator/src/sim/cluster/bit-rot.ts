import { type Prng } from '@raftmq/base';
import { type SimNode } from './node.js';

/**
 * Picks a committed entry of a serving node to corrupt.
 * @returns a function that kills the node and restarts it with a flipped bit in that entry. It acts
 *   only once a later batch is durable, because damage in the last batch looks like a torn write,
 *   and only in the last segment, which recovery reads (R24)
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
