/*
 * What a Jest worker keeps from one test file to the next: the compiled code of the modules, but
 * not the contexts in which they ran. Jest has no option for either, so this file wraps the two
 * functions of Node.js that Jest calls.
 */
const asyncHooks = require('node:async_hooks');
const vm = require('node:vm');

const { compileFunction } = vm;
/** The latest source and script of each file. */
const compiled = new Map();

/**
 * Makes Jest compile each module once per process instead of once per test file. Each test file
 * still evaluates the module in its own context, so no state is shared.
 */
exports.reuseCompiledModules = () => {
  vm.compileFunction = (source, parameters, options) => {
    const { filename, parsingContext } = options ?? {};
    if (parsingContext === undefined) return compileFunction(source, parameters, options);
    if (compiled.get(filename)?.source !== source) {
      const wrapped = `(function (${parameters.join()}) {\n${source}\n})`;
      const script = new vm.Script(wrapped, { filename, lineOffset: -1 });
      compiled.set(filename, { source, script });
    }
    return compiled.get(filename).script.runInContext(parsingContext);
  };
};

const storages = new Set();
asyncHooks.AsyncLocalStorage = class extends asyncHooks.AsyncLocalStorage {
  constructor(...args) {
    super(...args);
    storages.add(this);
  }
};

/**
 * Disables the `AsyncLocalStorage` that Jest creates for each test file. Otherwise it keeps the
 * file's context in memory, and Node.js updates it for every promise of every later file.
 */
exports.disableAsyncStorages = () => {
  for (const storage of storages) storage.disable();
  storages.clear();
};
