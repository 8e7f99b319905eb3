/* Runs the JUnit tests of `examples/testcontainers` against the image, as docs/develop/testing.md says. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { buildExample } from '../examples/order-service.js';
import { buildImage } from '../soak/docker/containers.js';
import { testWith } from '../with-tools.js';

testWith('docker', 'jdk', 'maven')(
  'both Java clients send and receive through the mapped ports of a container',
  async () => {
    const image = await buildImage();
    // Each of these avoids a helper container, whose image would need a container registry.
    process.env['TESTCONTAINERS_HOST_OVERRIDE'] = 'localhost';
    process.env['TESTCONTAINERS_CHECKS_DISABLE'] = 'true';
    process.env['TESTCONTAINERS_RYUK_DISABLED'] = 'true';
    const directory = buildExample({
      directory: 'examples/testcontainers',
      build: [`mvn -q test -Draftmq.image=${image}`],
    });
    const report = join(directory, 'target', 'surefire-reports', 'example.OrdersTest.txt');
    expect(readFileSync(report, 'utf8')).toContain(
      'Tests run: 2, Failures: 0, Errors: 0, Skipped: 0',
    );
  },
  900_000,
);
