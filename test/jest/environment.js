const { constants, createContext } = require('node:vm');
const { LegacyFakeTimers, ModernFakeTimers } = require('@jest/fake-timers');
const { ModuleMocker } = require('jest-mock');
const { installCommonGlobals } = require('jest-util');
const { reasonNotToRun } = require('./not-run.js');
const { disableAsyncStorages, reuseCompiledModules } = require('./reuse.js');

/**
 * Gives each test file its own context, like Jest's `node` environment, but with an ordinary global
 * object. Jest's is a proxy, which makes each use of `Math` or `Buffer` a call into the runtime.
 */
module.exports = class Environment {
  constructor({ globalConfig, projectConfig: config }, { testPath }) {
    this.testPath = testPath;
    // Coverage needs the offsets and the counters of a module that is compiled on its own.
    if (!globalConfig.collectCoverage) reuseCompiledModules();
    const global = createContext(constants.DONT_CONTEXTIFY);
    for (const name of Object.getOwnPropertyNames(globalThis))
      if (!Object.hasOwn(global, name)) inherit(global, name);
    // Node.js creates its buffers with the classes of the main context.
    Object.assign(global, { global, ArrayBuffer, Uint8Array });
    installCommonGlobals(global, config.globals, 'off');
    // For `jest.replaceProperty`. Each test file has its own copy of `process`.
    Object.defineProperty(global.process, 'platform', { writable: true });
    this.global = global;
    this.moduleMocker = new ModuleMocker(global);
    this.fakeTimers = new LegacyFakeTimers({ config, global, moduleMocker: this.moduleMocker });
    this.fakeTimersModern = new ModernFakeTimers({ config, global });
  }

  async setup() {}

  /** Skips the tests that cannot run on this system. */
  handleTestEvent({ name, test }) {
    if (name === 'test_start' && reasonNotToRun(this.testPath, fullNameOf(test)) !== null)
      test.mode = 'skip';
  }

  async teardown() {
    this.fakeTimersModern.dispose();
    disableAsyncStorages();
  }

  getVmContext() {
    return this.global;
  }

  /** With `source`, the packages of this repository resolve to their TypeScript files. */
  exportConditions() {
    return ['source', 'node', 'node-addons'];
  }
};

/** Copies a global of Node.js at its first use, because reading some of them loads a module. */
function inherit(global, name) {
  const set = (value) => Object.defineProperty(global, name, { value, writable: true })[name];
  const { value, get } = Object.getOwnPropertyDescriptor(globalThis, name);
  if (get === undefined) global[name] = value;
  else
    Object.defineProperty(global, name, {
      configurable: true,
      get: () => set(globalThis[name]),
      set,
    });
}

/** The names of a test's `describe` blocks and its own, as in Jest's reports. */
function fullNameOf({ name, parent }) {
  return parent.parent === undefined ? name : `${fullNameOf(parent)} ${name}`;
}
