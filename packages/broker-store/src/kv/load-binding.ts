/* Selects the native library of RocksDB for this system, or explains why none loads (ADR 0082). */

import { MqError, errorText } from '@raftmq/base';

/** The adapted copy needs no libatomic, and insists on no recent symbol version. */
const NEEDS_NEWER_LIBRARIES = /libatomic\.so|version `[\w.]+' not found/;
const UNSUPPORTED =
  'RaftMQ needs x64 or arm64, and on Linux glibc 2.28 and the libstdc++ of GCC 8, or newer. ' +
  'On other systems, such as Alpine, use the container image';

/** The messages of the binding and of the dynamic loader, and the action for each. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/Cannot find addon/, `It has no binary for this platform. ${UNSUPPORTED}`],
  [/undefined symbol|' not found|Error relocating|Error loading shared library/, UNSUPPORTED],
  [/failed to map segment/, 'Install RaftMQ on a file system that is not mounted with noexec'],
];

/** The first line of the loader's message. Later lines list the paths that were tried. */
function reasonOf(error: unknown): string {
  const { cause = error } = error as { readonly cause?: unknown };
  return errorText(cause).split('\n')[0]!;
}

/**
 * Loads the original binding. Only if that asks for newer system libraries, loads the adapted copy.
 * @throws MqError DISK_FAILED with the loader's message and the action, if neither loads
 */
export function loadBinding<T>(original: () => T, adapted: () => T): T {
  try {
    try {
      return original();
    } catch (error) {
      if (!NEEDS_NEWER_LIBRARIES.test(reasonOf(error))) throw error;
      return adapted();
    }
  } catch (error) {
    const reason = reasonOf(error);
    const advice = ADVICE.find(([pattern]) => pattern.test(reason))?.[1] ?? 'Install RaftMQ again';
    const message = `the RocksDB library cannot be loaded: ${reason}. ${advice}`;
    throw new MqError('DISK_FAILED', message, { cause: error });
  }
}
