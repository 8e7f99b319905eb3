import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { Producer } from '@raftmq/client';
import { autoClose, onCleanup, RAFTMQ, temporaryDirectory } from '../../harness/index.js';

const OPEN_FILES_MAX = 256;
const FLAGS =
  '--host 127.0.0.1 --grpc-port 0 --metrics-port 0 --auto-create-topic true --segment-size-bytes 1MiB';

(process.platform === 'linux' ? test : test.skip)(
  'a flood of connections leaves enough file descriptors for the CommitLog',
  async () => {
    const directory = temporaryDirectory();
    const script = `ulimit -n ${OPEN_FILES_MAX} && exec "$0" "$1" broker --data-dir "$2" ${FLAGS}`;
    const child = spawn('sh', ['-c', script, process.execPath, RAFTMQ, directory], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const ended = once(child, 'exit');
    onCleanup(() => {
      child.kill('SIGKILL');
      return ended;
    });
    const { grpcPort } = JSON.parse(String(await once(child.stdout, 'data'))) as {
      grpcPort: number;
    };
    const producer = autoClose(
      new Producer({ endpoints: `127.0.0.1:${grpcPort}`, requestTimeoutMs: 30_000 }),
    );
    const send = (): Promise<unknown> =>
      producer.send({ topic: 'orders', body: randomBytes(600_000) });
    const sockets: Socket[] = [];
    onCleanup(() => sockets.forEach((socket) => socket.destroy()));
    await producer.start();
    await send();
    while (sockets.length < OPEN_FILES_MAX)
      sockets.push(
        connect(grpcPort, '127.0.0.1')
          .on('error', () => undefined)
          .resume(),
      );
    await waitFor(() => sockets.at(-1)!.closed, 'the last connection is refused');
    // They need new files.
    for (let i = 0; i < 4; i++) await send();
    expect(child.exitCode).toBeNull();
  },
);
