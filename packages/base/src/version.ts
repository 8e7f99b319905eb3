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

/**
 * The oldest supported format version, which is that of the first release. It never rises, because
 * every build reads and writes all released versions.
 */
export const FORMAT_VERSION_MIN = 11;

/**
 * What a broker group stores as its format version until its first `set-format` command. It is not 0,
 * because development builds had a version 8, which needed no such command (ADR 0049).
 */
export const FORMAT_VERSION_UNSET = 8;

/**
 * The newest format version that this build reads and writes. A format version covers everything
 * that a broker group stores and replicates; `docs/internals/formats/index.md` lists the versions.
 */
export const FORMAT_VERSION_MAX = 12;

/**
 * @param subject what has the version, such as a path
 * @throws MqError VERSION_UNSUPPORTED if this build cannot read the format version
 */
export function checkFormatVersion(subject: string, version: number): void {
  if (version >= FORMAT_VERSION_MIN && version <= FORMAT_VERSION_MAX) return;
  const problem =
    version > FORMAT_VERSION_MAX
      ? `reads up to ${FORMAT_VERSION_MAX}; start the newer version`
      : `needs at least ${FORMAT_VERSION_MIN}. A development build wrote this data, and it cannot be upgraded: ` +
        'use that build to consume its messages, and start this one with an empty data directory';
  throw new MqError(
    'VERSION_UNSUPPORTED',
    `${subject} has format version ${version}, and RaftMQ ${VERSION} ${problem}`,
  );
}
