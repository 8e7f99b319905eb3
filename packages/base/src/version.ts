import { MqError } from './errors.js';

/** Defined by `scripts/bundle.mjs`. */
declare const BUNDLED_VERSION: string | undefined;

/** The version in `package.json`. A test compares the two. */
const PACKAGE_VERSION = '0.1.0';

/**
 * The version of this build: {@link PACKAGE_VERSION} for a release and for code that is not
 * bundled, otherwise with the commit, as in `0.1.0+g1a2b3c4d5e6f`.
 */
export const VERSION = typeof BUNDLED_VERSION === 'string' ? BUNDLED_VERSION : PACKAGE_VERSION;

/** The version of a broker group until its log has a `set-format` command. */
export const FORMAT_VERSION_UNSET = 1;

/** The oldest format version that this build reads and writes. */
export const FORMAT_VERSION_MIN = 3;

/**
 * The newest format version that this build reads and writes. A format version covers everything
 * that a broker group stores and replicates; `docs/internals/formats/index.md` lists the versions.
 */
export const FORMAT_VERSION_MAX = 5;

/** The first format version with each feature that {@link FORMAT_VERSION_MIN} lacks. */
export const formatVersionOf = {
  divergences: 4,
  toolDeletions: 4,
  liteOptions: 4,
  lowerBoundSettings: 4,
  sortedTransactionIds: 4,
  subscriptionRecords: 4,
  archive: 5,
  discardedLetters: 5,
  largeMessages: 5,
} as const;

/**
 * @param subject what has the version, such as a path
 * @throws MqError VERSION_UNSUPPORTED if this build is too old for the format version
 */
export function checkFormatVersion(subject: string, version: number): void {
  if (version <= FORMAT_VERSION_MAX) return;
  throw new MqError(
    'VERSION_UNSUPPORTED',
    `${subject} has format version ${version}, and RaftMQ ${VERSION} reads up to ${FORMAT_VERSION_MAX}; start the newer version`,
  );
}

/**
 * @param subject what has the version, such as a path
 * @throws MqError VERSION_UNSUPPORTED if the format version is too old for this build
 */
export function refuseOlderFormat(subject: string, version: number): void {
  if (version >= FORMAT_VERSION_MIN) return;
  throw new MqError(
    'VERSION_UNSUPPORTED',
    `${subject} has format version ${version}, and RaftMQ ${VERSION} needs at least ${FORMAT_VERSION_MIN}; ` +
      'start this data with an earlier build that supports both versions, and run "raftmq cluster upgrade finalize"',
  );
}
