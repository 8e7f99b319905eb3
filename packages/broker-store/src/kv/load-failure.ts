/* Explains why the native library of RocksDB did not load (ADR 0082). */

import { MqError, errorText } from '@raftmq/base';

const NOT_ADAPTED =
  'The install script that adapts it to older Linux systems has not run: run ' +
  '"npm rebuild --ignore-scripts=false" where RaftMQ is installed, or use the release archive';
const UNSUPPORTED =
  'RaftMQ needs x64 or arm64, and on Linux glibc 2.28 and the libstdc++ of GCC 8, or newer. ' +
  'On other systems, such as Alpine, use the container image';

/** The messages of the binding and of the dynamic loader, and the action for each. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  // Only the original binary asks for libatomic, or insists on a symbol version.
  [/libatomic\.so|version `[\w.]+' not found/, NOT_ADAPTED],
  [/Cannot find addon/, `It has no binary for this platform. ${UNSUPPORTED}`],
  [/undefined symbol|Error relocating|Error loading shared library/, UNSUPPORTED],
  [/failed to map segment/, 'Install RaftMQ on a file system that is not mounted with noexec'],
];

/** @param error what `require` threw for the binding */
export function loadFailure(error: unknown): MqError {
  const { cause = error } = error as { readonly cause?: unknown };
  // Later lines list the paths that were tried.
  const reason = errorText(cause).split('\n')[0]!;
  const advice = ADVICE.find(([pattern]) => pattern.test(reason))?.[1] ?? 'Install RaftMQ again';
  const message = `the RocksDB library cannot be loaded: ${reason}. ${advice}`;
  return new MqError('DISK_FAILED', message, { cause: error });
}
