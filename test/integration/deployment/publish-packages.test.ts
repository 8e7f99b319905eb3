/* scripts/publish-packages.mjs with the real npm, against a registry that keeps only the manifests. */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { expect, test } from '@jest/globals';
import { CHECKOUT } from '../../checkout.js';
import { onCleanup, runNode, temporaryDirectory } from '../../harness/index.js';
import { runTool } from '../../tools.js';

function pack(cwd: string, name: string, fields: object = {}): void {
  mkdirSync(join(cwd, 'package'), { recursive: true });
  const manifest = JSON.stringify({ name, version: '1.0.0', ...fields });
  writeFileSync(join(cwd, 'package', 'package.json'), manifest);
  runTool('tar', ['-czf', `${name}.tgz`, 'package'], { cwd });
}

test('dependencies go first; a second run publishes only what is missing, and nothing if a published package differs', async () => {
  const published = new Map<string, unknown>();
  const uploads: string[] = [];
  let refused = '/b';
  const registry = createServer((request, response) => {
    const { method, url = '' } = request;
    if (method !== 'PUT')
      response
        .writeHead(published.has(url) ? 200 : 404)
        .end(JSON.stringify(published.get(url) ?? {}));
    else
      void json(request).then((manifest) => {
        uploads.push(url);
        if (url !== refused) published.set(url, manifest);
        response.writeHead(url === refused ? 403 : 200).end('{}');
      });
  }).listen(0, '127.0.0.1');
  onCleanup(() => void registry.close());
  await once(registry, 'listening');
  const address = `//127.0.0.1:${(registry.address() as AddressInfo).port}/`;
  const directory = temporaryDirectory();
  const variables = {
    npm_config_registry: `http:${address}`,
    NPM_CONFIG_REGISTRY: `http:${address}`,
    [`npm_config_${address}:_authToken`]: 'a-dummy-token',
    npm_config_cache: join(directory, 'cache'),
    npm_config_noproxy: '127.0.0.1',
  };
  const script = join(CHECKOUT, 'scripts', 'publish-packages.mjs');
  const publish = () =>
    runNode([script, directory, `--registry=http:${address}`], undefined, variables);

  pack(directory, 'a', { dependencies: { z: '1.0.0', other: '1.0.0' } });
  pack(directory, 'b', { dependencies: { z: '1.0.0' } });
  pack(directory, 'z');
  expect(await publish()).toMatchObject({ code: 1 });
  refused = '';
  expect(await publish()).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('a@1.0.0 is already published'),
  });
  pack(directory, 'b', { description: 'changed' });
  pack(directory, 'c');
  expect(await publish()).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('b@1.0.0 is already published, and differs'),
  });
  expect(uploads).toEqual(['/z', '/a', '/b', '/b']);
});
