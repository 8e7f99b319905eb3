import { existsSync, writeFileSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setVariablesLines } from '@raftmq/base';
import { type Variables } from '../command.js';

/** The first admin of `raftmq dev --secure`. */
export interface FirstAdmin {
  /** The environment of the nodes, and of the commands that run against them. */
  readonly variables: Variables;
  /** Returns the lines that tell how to log in. A generated password is in them only once. */
  readonly introduce: () => readonly string[];
}

/**
 * Takes the first admin from the environment, or generates a password for a data directory that has
 * no admin yet. The password is never written to the data directory.
 */
export function firstAdmin(dataDir: string, variables: Variables): FirstAdmin {
  const user = variables['RAFTMQ_ADMIN_USER'] || 'admin';
  const marker = join(dataDir, 'has-admin');
  const isGiven = Boolean(
    variables['RAFTMQ_ADMIN_PASSWORD'] || variables['RAFTMQ_ADMIN_PASSWORD_FILE'],
  );
  const generated = isGiven || existsSync(marker) ? null : randomBytes(16).toString('hex');
  const introduce = (): readonly string[] => {
    writeFileSync(marker, '');
    if (generated !== null)
      return [
        'Authentication is required. The password of the first admin is shown only this once:',
        ...setVariablesLines({ RAFTMQ_USER: user, RAFTMQ_PASSWORD: generated }).map(
          (line) => `  ${line}`,
        ),
      ];
    return [
      isGiven
        ? `Authentication is required. The first admin is ${user}, with the password that you gave.`
        : 'Authentication is required. The users of the previous run still exist.',
      'Set RAFTMQ_USER and RAFTMQ_PASSWORD for the commands below.',
    ];
  };
  const own = generated === null ? {} : { RAFTMQ_ADMIN_PASSWORD: generated };
  return { variables: { ...variables, ...own }, introduce };
}
