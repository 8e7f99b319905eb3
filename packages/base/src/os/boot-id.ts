import { readFile } from 'node:fs/promises';
import { uptime } from 'node:os';
import { errorText } from '../errors.js';
import { type Logger } from '../logger.js';
import { operatingSystem } from './system.js';

const LINUX_BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id';
/** Longer IDs are truncated; they only have to differ. */
const BOOT_ID_CHARACTERS_MAX = 64;
const BOOT_TIME_PREFIX = 'booted-at-';
/** Covers rounding and clock drift. No machine boots, starts a broker and boots again this fast. */
const BOOT_TIME_TOLERANCE_S = 5;

/**
 * Identifies the current boot of the machine. Linux generates an ID; on other systems, it is the
 * time of the boot. Compare two IDs with {@link isSameBoot}.
 *
 * @param file a file that holds the ID; '' for the system's own
 * @returns null if the file cannot be read, which is logged, or is empty
 */
export async function readBootId(file: string, logger: Logger): Promise<string | null> {
  if (file === '' && operatingSystem() !== 'linux')
    return `${BOOT_TIME_PREFIX}${Math.round(Date.now() / 1_000 - uptime())}`;
  const path = file === '' ? LINUX_BOOT_ID_FILE : file;
  let text: string;
  try {
    text = await readFile(path, 'latin1');
  } catch (error) {
    logger.warn(
      { path, error: errorText(error) },
      'no boot id: a process that is killed cannot be distinguished from a power loss',
    );
    return null;
  }
  const id = text.replace(/[^\w-]/g, '').slice(0, BOOT_ID_CHARACTERS_MAX);
  return id === '' ? null : id;
}

/** Whether two boot IDs prove that the machine has not restarted. An empty ID proves nothing. */
export function isSameBoot(one: string, other: string): boolean {
  if (one === other) return one !== '';
  return Math.abs(bootTimeS(one) - bootTimeS(other)) <= BOOT_TIME_TOLERANCE_S;
}

/** NaN for an ID that is not a time. */
function bootTimeS(id: string): number {
  return id.startsWith(BOOT_TIME_PREFIX) ? Number(id.slice(BOOT_TIME_PREFIX.length)) : NaN;
}
