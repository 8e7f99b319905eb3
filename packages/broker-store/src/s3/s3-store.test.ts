import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect, jest, test } from '@jest/globals';
import { S3Store } from './s3-store.js';

type Response = readonly [status: number, xml: string];

const failure = (status: number, code: string): Response => [
  status,
  `<Error><Code>${code}</Code></Error>`,
];
const uploads = (...keys: string[]): Response => [
  200,
  `<ListMultipartUploadsResult>${keys.map((key) => `<Upload><Key>${key}</Key><UploadId>1</UploadId></Upload>`).join('')}</ListMultipartUploadsResult>`,
];

/** Returns the uploads that are aborted on a server that lists them in this way. */
async function discarded(list: (prefix: string) => Response): Promise<string[]> {
  const aborted: string[] = [];
  const server = createServer(({ method, url }, response) => {
    const { pathname, searchParams } = new URL(url!, 'http://s3');
    if (method === 'DELETE') aborted.push(pathname);
    const [status, xml] = method === 'GET' ? list(searchParams.get('prefix') ?? '') : [204, ''];
    response.writeHead(status).end(xml);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const env = jest.replaceProperty(process, 'env', {
    AWS_ACCESS_KEY_ID: 'a',
    AWS_SECRET_ACCESS_KEY: 'b',
  });
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const store = await S3Store.create({ endpoint, region: 'us-east-1', pathStyle: true });
  try {
    await store.discardUploads('s3://bucket/mq', (key) => key.endsWith('old'));
    return aborted;
  } finally {
    store.close();
    server.close();
    env.restore();
  }
}

test('NoSuchUpload, as from rclone, means that there are no uploads', async () => {
  expect(await discarded(() => failure(404, 'NoSuchUpload'))).toEqual([]);
  await expect(discarded(() => failure(404, 'NoSuchBucket'))).rejects.toThrow('Create the bucket');
});

test('uploads are aborted on a server that lists none by prefix, like MinIO', async () => {
  const all = uploads('mq/new', 'mq/old', 'mq2/old');
  expect(await discarded((prefix) => (prefix === '' ? all : uploads()))).toEqual([
    '/bucket/mq/old',
  ]);
});

test('a permission for the prefix is enough', async () => {
  const denied = failure(403, 'AccessDenied');
  expect(await discarded((prefix) => (prefix === '' ? denied : uploads()))).toEqual([]);
});
