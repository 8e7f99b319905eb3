import { mkdtempSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { loadCertificate } from './certificate.js';

const source = { selfSignedDirectory: mkdtempSync(join(tmpdir(), 'raftmq-certificate-')) };
afterAll(() => rmSync(source.selfSignedDirectory, { recursive: true }));

test.each(['server-cert.pem', 'server-key.pem'])(
  'a self-signed pair whose %s is empty is generated again and stored',
  async (name) => {
    const first = await loadCertificate(source);
    truncateSync(join(source.selfSignedDirectory, name));
    const second = await loadCertificate(source);
    expect(second.certificate).not.toEqual(first.certificate);
    expect(second.key).not.toEqual(first.key);
    expect(await loadCertificate(source)).toEqual(second);
  },
);
