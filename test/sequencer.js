const Sequencer = require('@jest/test-sequencer').default;

/** Files that take long. They are small, so Jest would start them last on a fresh checkout. */
const LONG =
  /[\\/]test[\\/](sim|model|conformance|compat|examples)[\\/]|install-snapshot|power-loss|lost-disk/;

/** Starts the long files first, so that a run does not end with one idle core. */
module.exports = class extends Sequencer {
  sort(tests) {
    const isLong = ({ path }) => LONG.test(path);
    const sorted = super.sort(tests);
    return [...sorted.filter(isLong), ...sorted.filter((test) => !isLong(test))];
  }
};
