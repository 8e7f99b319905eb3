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
  const respond = (method: string, { pathname, searchParams }: URL): Response => {
    if (method === 'DELETE') aborted.push(pathname);
    return method === 'GET' ? list(searchParams.get('prefix') ?? '') : [204, ''];
  };
  await withStore(respond, (store) =>
    store.discardUploads('s3://bucket/mq', (key) => key.endsWith('old')),
  );
  return aborted;
}

async function withStore<T>(
  respond: (method: string, url: URL) => Response,
  use: (store: S3Store) => Promise<T>,
): Promise<T> {
  const server = createServer(({ method, url }, response) => {
    const [status, xml] = respond(method!, new URL(url!, 'http://s3'));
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
    return await use(store);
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

test('a listing has only names that stay within their directory', async () => {
  const keys = ['a', '..', '.', 'b/../../c'].map(
    (name) => `<Contents><Key>mq/${name}</Key></Contents>`,
  );
  const listing: Response = [200, `<ListBucketResult>${keys.join('')}</ListBucketResult>`];
  expect(
    await withStore(
      () => listing,
      (store) => store.list('s3://bucket/mq'),
    ),
  ).toEqual(['a']);
});

test('a download ends if the server sends more than the range', async () => {
  const read = (sizeBytes: number) =>
    withStore(
      () => [206, 'four'],
      (store) => store.read('s3://bucket/a', 0, sizeBytes),
    );
  expect(String(await read(4))).toBe('four');
  await expect(read(3)).rejects.toThrow('more than the 3 bytes of the range');
});
