import { nodeDisk, silentLogger } from '@raftmq/base';
import { checkBackup, restoreBackup } from '@raftmq/broker-store';
import { ByteProgress, chosenBackup } from '../backup-folder.js';
import { type Command, JSON_OPTION, tellChange } from '../command.js';

/** `raftmq restore`. */
export const restoreCommand: Command = {
  positionals: [],
  options: {
    from: { value: 'FOLDER', doc: 'the folder of the backup' },
    'broker-group': { value: 'NAME', doc: 'which one, when the backup has several' },
    'data-dir': {
      value: 'DIR',
      doc: 'an empty data directory of a replica; repeat it for several on this machine',
      multiple: true,
    },
    ...JSON_OPTION,
  },
  notes: [
    'Give each replica of the group the same backup, then start them all: they begin as one group, as of the backup.',
    'Everything is compared with its checksums before anything is written.',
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
    tellChange({ options, output }, text, { group, index, dataDirectories });
    return 0;
  },
};
