import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { Producer } from '@raftmq/client';
import { RAFTMQ } from '@raftmq/simulator';

const OPEN_FILES_MAX = 256;
const FLAGS =
  '--host 127.0.0.1 --grpc-port 0 --metrics-port 0 --auto-create-topic true --segment-size-bytes 1MiB';

(process.platform === 'linux' ? test : test.skip)(
  'more connections than the process may open files leave it those for its log',
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'raftmq-files-'));
    const script = `ulimit -n ${OPEN_FILES_MAX} && exec "$0" "$1" broker --data-dir "$2" ${FLAGS}`;
    const child = spawn('sh', ['-c', script, process.execPath, RAFTMQ, directory], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const ended = once(child, 'exit');
    const { grpcPort } = JSON.parse(String(await once(child.stdout, 'data'))) as {
      grpcPort: number;
    };
    const producer = new Producer({ endpoints: `127.0.0.1:${grpcPort}` });
    const send = (): Promise<unknown> =>
      producer.send({ topic: 'orders', body: randomBytes(600_000) });
    const sockets: Socket[] = [];
    try {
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
    } finally {
      for (const socket of sockets) socket.destroy();
      await producer.close();
      child.kill('SIGKILL');
      await ended;
      rmSync(directory, { recursive: true, force: true });
    }
  },
);
