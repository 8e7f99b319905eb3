/*
 * Adds a next format version to the build under test, so that upgrades can be tested while only one
 * version exists. Import this file before any other of this project.
 */
import { jest } from '@jest/globals';
import type * as Base from '@raftmq/base';

jest.mock('@raftmq/base', () => {
  const base = jest.requireActual<typeof Base>('@raftmq/base');
  return {
    ...base,
    FORMAT_VERSION_MAX: base.FORMAT_VERSION_MAX + 1,
    checkFormatVersion: (subject: string, version: number) =>
      base.checkFormatVersion(subject, version > base.FORMAT_VERSION_MAX ? version - 1 : version),
  };
});
