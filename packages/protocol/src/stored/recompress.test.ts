import { gunzipSync, deflateSync, gzipSync } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { bodyForGrpc, recordForRemoting } from './recompress.js';
import { encodeStoredMessage } from './stored-copy.js';
import { decodeStoredMessage } from './stored-fields.js';
import { UNKNOWN_HOST } from './stored-host.js';
import { prepareStoredMessage, sysFlag } from './stored-message.js';

function packed(body: Buffer, compression: number): Buffer {
  const message = {
    messageId: 'id',
    body,
    tag: 't',
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: '',
    gzip: true,
    compression,
  };
  return encodeStoredMessage(prepareStoredMessage(message, 'T', { storeHost: UNKNOWN_HOST }));
}

test('each protocol gets a body packed as it can read it', () => {
  expect(
    gunzipSync(bodyForGrpc(packed(deflateSync('hello'), sysFlag.COMPRESSION_ZLIB))).toString(),
  ).toBe('hello');
  expect(recordForRemoting(packed(gzipSync('hello'), 0))).toEqual(
    packed(deflateSync('hello'), sysFlag.COMPRESSION_ZLIB),
  );
});

test('what cannot be decompressed reaches remoting consumers as plain bytes', () => {
  const body = Buffer.from('no gzip');
  expect(decodeStoredMessage(recordForRemoting(packed(body, 0)))).toMatchObject({
    body,
    gzip: false,
    tag: 't',
  });
});
