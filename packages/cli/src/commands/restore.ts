import { nodeDisk, silentLogger } from '@raftmq/base';
import { checkBackup, restoreBackup } from '@raftmq/broker-store';
import { ByteProgress, chosenBackup } from '../backup-folder.js';
import { type Command, JSON_OPTION, printChange } from '../command.js';

/** `raftmq restore`. */
export const restoreCommand: Command = {
  positionals: [],
  options: {
    from: { value: 'DIR', doc: 'backup directory' },
    'broker-group': {
      value: 'NAME',
      doc: 'the broker group to restore, if the backup has several',
    },
    'data-dir': {
      value: 'DIR',
      doc: 'the empty data directory of a replica',
      multiple: true,
    },
    ...JSON_OPTION,
  },
  notes: [
    'Restore the same backup for every replica of the broker group, then start them all.',
    'All checksums are verified before anything is written.',
  ],
  run: async ({ options, output }) => {
    const { group, directory, manifest } = await chosenBackup(options.required('from'), options);
    options.required('data-dir');
    const dataDirectories = options.list('data-dir');
    const logBytes = Math.max(1, manifest.endPosition - manifest.fromPosition);
    const checking = new ByteProgress((text) => output.note(`checking: ${text}`));
    const segments = await checkBackup(nodeDisk, directory, manifest, (bytes) =>
      checking.add(bytes, Math.min(1, checking.bytes / logBytes)),
    );
    output.note(`checked: ${checking.text}`);
    const writing = new ByteProgress((text) => output.note(`writing: ${text}`));
    await restoreBackup({
      disk: nodeDisk,
      directory,
      manifest,
      segments,
      dataDirectories,
      logger: silentLogger,
      progress: (bytes) =>
        writing.add(bytes, Math.min(1, writing.bytes / (logBytes * dataDirectories.length))),
    });
    output.note(`written: ${writing.text}`);
    const { index } = manifest;
    const text =
      `${group} is restored through entry ${index} into ${dataDirectories.join(', ')}. ` +
      'Start all replicas of the group once each of them has this backup.';
    printChange({ options, output }, text, { group, index, dataDirectories });
    return 0;
  },
};
