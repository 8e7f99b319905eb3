const Sequencer = require('@jest/test-sequencer').default;

/** Files that take long. They are small, so Jest would start them last on a fresh checkout. */
const LONG = [
  /[\\/]test[\\/](java|compat|conformance|smoke)[\\/]/,
  /[\\/](cluster-faults|docs-site|matrix|nodejs|pages|timers|workloads)\.slow\.test\.ts$/,
  /\.slow\.test\.ts$/,
];

/** Starts the long files first, so that a run does not end with one idle core. */
module.exports = class extends Sequencer {
  sort(tests) {
    const rank = ({ path }) => [...LONG, /./].findIndex((pattern) => pattern.test(path));
    return super.sort(tests).sort((a, b) => rank(a) - rank(b));
  }
};
