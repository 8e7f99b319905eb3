import tseslint from 'typescript-eslint';
import { noMixedTimes } from './scripts/lint-times.mjs';

const RESTRICTED_SYNTAX = [
  {
    selector: 'ReturnStatement > UnaryExpression[operator="void"]',
    message: 'Write the call and the return as two statements.',
  },
  {
    selector:
      'VariableDeclarator[id.type="ArrayPattern"] > ArrayExpression.init:not(:has(> SpreadElement))',
    message: 'Declare each variable in its own statement.',
  },
  {
    selector: ':matches(SpreadElement, JSXSpreadAttribute) > ObjectExpression',
    message: 'Write these properties without the spread.',
  },
];

const PUBLIC_MUTABLE_FIELD =
  'PropertyDefinition[readonly!=true][key.type="Identifier"]:not([accessibility=/private|protected/])';

export default tseslint.config(
  {
    ignores: [
      '**/dist/**',
      '**/bundle/**',
      '**/generated/**',
      '.build/**',
      '**/node_modules/**',
      '**/*.js',
      '**/*.cjs',
      '**/*.mjs',
    ],
  },
  ...tseslint.configs.recommendedTypeChecked,
  {
    files: ['**/*.{ts,tsx}'],
    languageOptions: {
      parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname },
    },
    rules: {
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      '@typescript-eslint/consistent-type-imports': ['error', { fixStyle: 'inline-type-imports' }],
      '@typescript-eslint/explicit-module-boundary-types': 'error',
      '@typescript-eslint/no-unused-vars': [
        'error',
        { argsIgnorePattern: '^_', varsIgnorePattern: '^_' },
      ],
      // Unlike a type alias, an interface keeps its name and members in the generated references.
      '@typescript-eslint/no-empty-object-type': [
        'error',
        { allowInterfaces: 'with-single-extends' },
      ],
      '@typescript-eslint/require-await': 'off',
      eqeqeq: 'error',
      'no-console': 'error',
      'no-restricted-syntax': ['error', ...RESTRICTED_SYNTAX],
    },
  },
  {
    files: ['**/*.test.ts', 'packages/simulator/**/*.ts', '{test,scripts}/**/*.ts'],
    rules: {
      '@typescript-eslint/explicit-module-boundary-types': 'off',
      '@typescript-eslint/no-unsafe-assignment': 'off',
      '@typescript-eslint/no-unsafe-member-access': 'off',
      '@typescript-eslint/no-unsafe-argument': 'off',
      '@typescript-eslint/no-unsafe-call': 'off',
      '@typescript-eslint/no-unsafe-return': 'off',
    },
  },
  {
    // Such a field does nothing until it is assigned, and a second assignment replaces the first.
    files: ['packages/{broker,broker-store,namesrv,raft}/src/**/*.ts'],
    ignores: ['**/*.test.ts', '**/testing/**'],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...RESTRICTED_SYNTAX,
        ...[
          `${PUBLIC_MUTABLE_FIELD} > ArrowFunctionExpression.value`,
          `${PUBLIC_MUTABLE_FIELD} > TSTypeAnnotation > TSFunctionType`,
          `${PUBLIC_MUTABLE_FIELD} > TSTypeAnnotation > TSUnionType > TSFunctionType`,
          'AssignmentExpression[left.computed=false][left.object.type!="ThisExpression"] > ArrowFunctionExpression',
        ].map((selector) => ({
          selector,
          message: 'Pass the callback to the constructor, or use Listeners from @raftmq/base.',
        })),
      ],
    },
  },
  {
    files: ['packages/{broker,broker-store,cli,protocol,raft}/src/**/*.ts'],
    // These two define how group time relates to the other times.
    ignores: ['**/clock-corrections.ts', '**/group-clock.ts'],
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    plugins: { raftmq: { rules: { 'no-mixed-times': noMixedTimes } } },
    rules: { 'raftmq/no-mixed-times': 'error' },
  },
  {
    // Decoders compare the numbers that they read with the generated enums of protobuf tags.
    files: ['packages/protocol/src/grpc/*.ts'],
    rules: { '@typescript-eslint/no-unsafe-enum-comparison': 'off' },
  },
  {
    // The console shows message bodies, which must never become markup.
    files: ['packages/console/web/**/*.{ts,tsx}'],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...RESTRICTED_SYNTAX,
        {
          selector: '[name=/^(dangerouslySetInnerHTML|innerHTML|outerHTML|insertAdjacentHTML)$/]',
          message: 'Render data as text.',
        },
      ],
    },
  },
  {
    // Work that yields on its own gets a share of the event loop that the scheduler cannot limit.
    files: ['packages/{broker,broker-store,namesrv,protocol}/src/**/*.ts'],
    // The forwarder collects the calls of one turn into a bundle.
    ignores: [
      '**/*.test.ts',
      '**/testing/**',
      'packages/broker/src/cluster/forwarding/forwarder.ts',
    ],
    rules: {
      'no-restricted-syntax': [
        'error',
        ...RESTRICTED_SYNTAX,
        {
          selector: 'Identifier[name="setImmediate"]',
          message: 'Run long work with a Slicer, or queue it with schedulerOf(clock).',
        },
      ],
    },
  },
  {
    // Pure modules: their results depend only on their inputs, which include time and randomness.
    files: [
      'packages/raft/src/core/**/*.ts',
      'packages/broker/src/archive/deletion.ts',
      'packages/broker/src/state/deliveries/**/*.ts',
      'packages/broker/src/state/common/**/*.ts',
      'packages/namesrv/src/route-table.ts',
    ],
    ignores: ['**/*.test.ts'],
    rules: {
      'no-restricted-imports': [
        'error',
        {
          patterns: [
            {
              regex: '^(node:(?!assert$|buffer$|zlib$|crypto$)|@grpc/)',
              message: 'Pure code does no I/O.',
            },
          ],
        },
      ],
      'no-restricted-globals': [
        'error',
        'setTimeout',
        'setInterval',
        'setImmediate',
        'process',
        'performance',
      ],
      'no-restricted-properties': [
        'error',
        { object: 'Date', property: 'now' },
        { object: 'Math', property: 'random' },
      ],
    },
  },
);
