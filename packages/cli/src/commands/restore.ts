import { nodeDisk, silentLogger } from '@raftmq/base';
import { backupBytesOf, checkBackup, dataIn, restoreBackup, S3Bucket } from '@raftmq/broker-store';
import {
  ByteProgress,
  chosenBackup,
  chosenGeneration,
  FROM_OPTIONS,
  GENERATION_OPTION,
  locationOf,
  S3_LOCATION,
} from '../backup-folder.js';
import { type Command, JSON_OPTION, printChange, UsageError } from '../command.js';

/** `raftmq restore`. */
export const restoreCommand: Command = {
  positionals: [],
  options: {
    ...FROM_OPTIONS,
    ...GENERATION_OPTION,
    'broker-group': {
      value: 'NAME',
      doc: 'the broker group to restore, if the backup has several',
    },
    'data-dir': {
      value: 'DIR',
      doc: 'the empty data directory of a replica',
      multiple: true,
    },
    'archive-bucket': {
      value: 'LOCATION',
      doc: 'where the archive files that were in S3 go: s3://BUCKET/PREFIX, or "none" for the data directory; default: they must be intact at their original location',
    },
    'if-empty': { doc: 'do nothing, and exit with code 0, if the data directories have data' },
    ...JSON_OPTION,
  },
  notes: [
    'Restore the same generation for every replica of the broker group, then start them all.',
    'All names, sizes and checksums are verified before anything is written.',
    'The archive bucket is reached with the RAFTMQ_S3_* and AWS_* variables, as by a broker. Only missing and damaged objects are uploaded, and only with --archive-bucket.',
  ],
  run: async ({ options, output }) => {
    options.required('from');
    options.required('data-dir');
    const dataDirectories = options.list('data-dir');
    const archiveBucket = options.text('archive-bucket').replace(/\/$/, '');
    if (!['', 'none'].includes(archiveBucket) && !S3_LOCATION.test(archiveBucket))
      throw new UsageError('--archive-bucket must be s3://BUCKET/PREFIX or "none"');
    const contents = await Promise.all(dataDirectories.map((one) => dataIn(nodeDisk, one)));
    if (options.flag('if-empty') && contents.every((names) => names.length > 0)) {
      const text = `nothing is restored, because there is data in ${dataDirectories.join(', ')}`;
      printChange({ options, output }, text, { restored: false, dataDirectories });
      return 0;
    }
    const location = await locationOf(options, 'from');
    const { store } = location;
    const backup = await chosenBackup(location, options);
    const { group, directory } = backup;
    const manifest = chosenGeneration(backup, options);
    const allBytes = backupBytesOf(manifest);
    const checking = new ByteProgress((text) => output.note(`checking: ${text}`));
    const segments = await checkBackup(store, directory, manifest, (bytes) =>
      checking.add(bytes, Math.min(1, checking.bytes / allBytes)),
    );
    output.note(`checked: ${checking.text}`);
    const writing = new ByteProgress((text) => output.note(`writing: ${text}`));
    await restoreBackup({
      disk: nodeDisk,
      store,
      directory,
      manifest,
      segments,
      dataDirectories,
      archiveBucket: archiveBucket === 'none' ? null : archiveBucket,
      openBucket: () => new S3Bucket().load(),
      logger: silentLogger,
      progress: (bytes) =>
        writing.add(bytes, Math.min(1, writing.bytes / (allBytes * dataDirectories.length))),
    });
    output.note(`written: ${writing.text}`);
    const { index, generation } = manifest;
    const text =
      `${group} is restored through entry ${index} into ${dataDirectories.join(', ')}. ` +
      `Start all replicas of the group once each of them has generation ${generation}.`;
    printChange({ options, output }, text, {
      restored: true,
      group,
      generation,
      index,
      dataDirectories,
    });
    return 0;
  },
};
