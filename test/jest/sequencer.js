const Sequencer = require('@jest/test-sequencer').default;

/** Files that take long. They are small, so Jest would start them last on a fresh checkout. */
const LONG = [
  /[\\/]test[\\/](java|compat|smoke)[\\/]/,
  /[\\/](cluster-faults|docs-site|matrix|nodejs|pages|timers|workloads)\.slow\.test\.ts$/,
  /\.slow\.test\.ts$/,
];

/** Its twelve programs have the default timeout of 3 s, which they can miss beside six JVMs. */
const AFTER_JAVA = /[\\/]test[\\/]conformance[\\/]/;

/** Starts the long files first, so that a run does not end with one idle core. */
module.exports = class extends Sequencer {
  sort(tests) {
    const rank = ({ path }) => [...LONG, /./].findIndex((pattern) => pattern.test(path));
    const later = tests.filter(({ path }) => AFTER_JAVA.test(path));
    const others = super.sort(tests.filter((test) => !later.includes(test)));
    return others.sort((a, b) => rank(a) - rank(b)).toSpliced(others.length / 2, 0, ...later);
  }
};
