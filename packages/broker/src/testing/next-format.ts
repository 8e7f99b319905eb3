/*
 * Adds a next format version to the build under test, so that upgrades can be tested while only one
 * version exists. Import this file before any other of this project.
 */
import type * as Base from '@raftmq/base';

/** Jest passes this to every module. The package does not depend on Jest. */
declare const jest: {
  mock(name: string, factory: () => unknown): void;
  requireActual(name: '@raftmq/base'): typeof Base;
};

jest.mock('@raftmq/base', () => {
  const base = jest.requireActual('@raftmq/base');
  return {
    ...base,
    FORMAT_VERSION_MAX: base.FORMAT_VERSION_MAX + 1,
    checkFormatVersion: (subject: string, version: number) =>
      base.checkFormatVersion(subject, version - 1),
  };
});
