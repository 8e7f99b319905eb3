import { it } from '@jest/globals';
import { expectClean } from './runs.js';

it('seed 7: a master that has lost several batches copies them from its slave', async () => {
  await expectClean('disks', 7);
});

it('seed 351: a master repairs a hole from a slave that lacks the entry after it', async () => {
  await expectClean('disks', 351);
});

it('seed 2776207262007: a driver that is stopped while it starts does not run', async () => {
  await expectClean('disks', 2776207262007);
});

it('seed 1202: a replica takes part again after retention has deleted its hole', async () => {
  await expectClean('disks', 1202);
});

it('seed 1362: a snapshot replaces damage that is only partly applied, and deleted elsewhere', async () => {
  await expectClean('disks', 1362);
});

it('seed 2014: only a replica that has lost the next entry has the copy for a lost header', async () => {
  await expectClean('disks', 2014);
});

it('seed 500173: a fault damages an entry between its sync and its early acknowledgment', async () => {
  await expectClean('disks', 500173);
});

it('seed 798865783: only the new replica of a growing pair has the lost end of the log', async () => {
  await expectClean('disks', 798865783);
});

it('seed 799873481: the only copy of a no-op without a header needs an operator', async () => {
  await expectClean('disks', 799873481);
});

it('seed 799873809: a page becomes unreadable while the log is being opened', async () => {
  await expectClean('disks', 799873809);
});

it('seed 798865413: an unreadable page holds only zeros of an entry', async () => {
  await expectClean('disks', 798865413);
});

it('seed 9000029: retention deletes the damage that is about to be discarded', async () => {
  await expectClean('disks', 9000029);
});

it('seed 9000162: a replica acknowledges no entry that it has discarded', async () => {
  await expectClean('disks', 9000162);
});

it('seed 77002133: an applied entry loses its header, and the next entry was never committed', async () => {
  await expectClean('disks', 77002133);
});

it('seed 65002: two followers have damage in an entry that the leader has deleted', async () => {
  await expectClean('disks', 65002);
});
