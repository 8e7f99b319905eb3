import { readFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { VERSION } from './version.js';

test('VERSION is the version of the package', () => {
  const manifest: unknown = JSON.parse(readFileSync(`${__dirname}/../package.json`, 'utf8'));
  expect(manifest).toMatchObject({ version: VERSION });
});
