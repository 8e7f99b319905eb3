import { expect, test } from '@jest/globals';
import { nodeDisk, type Disk } from '@raftmq/base';
import { checkDetachable } from './detach-copy.js';

test('a directory of another user is not reported as detached', async () => {
  const disk: Disk = {
    ...nodeDisk,
    exists: () => Promise.resolve(false),
    list: () => Promise.reject(new Error('EACCES: permission denied')),
  };
  await expect(checkDetachable(disk, '/data', 'staging')).rejects.toThrow('the user that owns');
});
