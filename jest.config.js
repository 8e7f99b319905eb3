/*
 * The Jest projects, or suites. `scripts/test.mjs` combines them into tiers, and
 * docs/internals/suites.md says where a new test belongs. Each project compiles the sources again, so
 * keep their number small.
 */
const swc = [
  '@swc/jest',
  {
    jsc: { parser: { syntax: 'typescript' }, target: 'es2022' },
    module: { type: 'commonjs' },
    // Every test file would parse an inline source map again.
    sourceMaps: true,
  },
];
/** Our packages are loaded from their sources, without the links in node_modules. */
const packageSources = require('./package.json').workspaces.flatMap((folder) => {
  const { name, exports } = require(`./${folder}/package.json`);
  return Object.entries(exports ?? {})
    .filter(([, { source }]) => source !== undefined)
    .map(([entry, { source }]) => [`^${name}${entry.slice(1)}$`, `<rootDir>/${folder}/${source}`]);
});
const common = {
  testEnvironment: '<rootDir>/test/jest/environment.js',
  injectGlobals: false,
  moduleNameMapper: { '^(\\.{1,2}/.*)\\.js$': '$1', ...Object.fromEntries(packageSources) },
  // p-map is an ES module, which Node.js can require and Jest cannot.
  transform: { '\\.ts$|p-map.index\\.js$': swc },
  transformIgnorePatterns: ['/node_modules/(?!p-map/)'],
  modulePathIgnorePatterns: [
    '<rootDir>/.build/',
    '<rootDir>/examples/',
    '<rootDir>/packages/[^/]+/dist/',
  ],
  testPathIgnorePatterns: ['/node_modules/', '\\.slow\\.test\\.ts$'],
};
// Tests that start nodes or worker threads run the bundles, so these are rebuilt first.
const withBundles = {
  ...common,
  globalSetup: '<rootDir>/test/jest/global-setup.js',
  setupFilesAfterEnv: ['<rootDir>/test/harness/jest-setup.ts'],
};

const project = (displayName, options, ...patterns) => ({
  ...options,
  displayName,
  testMatch: patterns.map((pattern) => `<rootDir>/${pattern}`),
});

/** @type {import('jest').Config} */
module.exports = {
  // This limit only ends a test that hangs. Each wait inside a test has its own limit and message.
  testTimeout: 600_000,
  testSequencer: '<rootDir>/test/jest/sequencer.js',
  coverageProvider: 'v8',
  coverageReporters: ['text-summary', 'html', 'lcovonly'],
  collectCoverageFrom: [
    'packages/*/src/**/*.ts',
    '!**/*.{test,d}.ts',
    '!**/{testing,generated}/**',
    '!packages/simulator/**',
  ],
  projects: [
    project(
      'unit',
      common,
      'packages/*/src/**/*.test.ts',
      'chaos/src/**/*.test.ts',
      'test/architecture/**/*.test.ts',
    ),
    project('smoke', withBundles, 'test/smoke/**/*.test.ts'),
    project('integration', withBundles, 'test/{integration,conformance}/**/*.test.ts'),
    project(
      'slow',
      { ...withBundles, testPathIgnorePatterns: ['/node_modules/'] },
      '{packages,chaos,test}/**/*.slow.test.ts',
    ),
    project('sim', withBundles, 'test/sim/**/*.test.ts'),
    project('java', withBundles, 'test/java/**/*.test.ts'),
    project('compat', withBundles, 'test/compat/**/*.test.ts'),
    project('jobs', withBundles, 'test/jobs/**/*.test.ts'),
    project('manual', withBundles, 'test/manual/**/*.test.ts'),
  ],
};
