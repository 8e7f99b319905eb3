import { accessSync, closeSync, constants, openSync, statSync, unlinkSync } from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import { errorText, makeDirectories, MqError } from '@raftmq/base';

const SOCKET_NAME = 'lock.sock';
/** The longest Unix socket path that all systems accept. */
const SOCKET_PATH_BYTES_MAX = 100;
const QUERY_TIMEOUT_MS = 1000;

/** Locks a data directory against other processes until it is released or the process exits. */
export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * Locks the data directory for this process. The lock is a listening socket, which the kernel
 * releases when the process exits, so there are no stale locks. Two sockets are used:
 *
 * - On Linux, an abstract socket named after the directory's device and inode. It is exclusive,
 *   leaves no file, and serializes processes that start at the same time.
 * - `<data>/lock.sock`, which also excludes containers that share the directory but not the network
 *   namespace. A socket file without a listener is stale and is replaced.
 *
 * The lock does not exclude another machine that mounts the same directory.
 * @throws MqError DATA_DIRECTORY_LOCKED naming the process that holds the lock; DISK_FAILED if the
 *   directory cannot be created or written
 */
export async function lockDataDirectory(dataDirectory: string): Promise<DirectoryLock> {
  const directoryFd = openDirectory(dataDirectory);
  const servers: Server[] = [];
  let released = false;
  const release = async (): Promise<void> => {
    if (released) return;
    released = true;
    for (const server of servers.splice(0).reverse()) {
      await new Promise((resolve) => server.close(resolve));
    }
    closeSync(directoryFd); // Last: closing a server unlinks its path, which may use this fd.
  };
  try {
    if (process.platform === 'linux') {
      const { dev, ino } = statSync(dataDirectory);
      const name = `\0raftmq-data-${dev}-${ino}`;
      servers.push(await listen(name, dataDirectory, name));
    }
    const path = socketPath(dataDirectory, directoryFd);
    const holder = await holderOf(path);
    if (holder !== null) throw locked(dataDirectory, holder);
    servers.push(await listen(path, dataDirectory, path));
  } catch (error) {
    await release();
    throw error;
  }
  return { release };
}

/** Explanations of the system errors from creating or writing the data directory. */
const REASONS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EROFS: 'its file system is read-only',
  ENOSPC: 'its disk is full',
  ENOTDIR: 'a part of the path is not a directory',
  EEXIST: 'the path is a broken symbolic link',
  ENOENT: 'the directory cannot be created',
};

function openDirectory(path: string): number {
  try {
    makeDirectories(path, 0o700);
    accessSync(`${path}/`, constants.R_OK | constants.W_OK | constants.X_OK);
    return openSync(path, 'r');
  } catch (error) {
    const reason = REASONS[(error as NodeJS.ErrnoException).code ?? ''] ?? errorText(error);
    throw new MqError(
      'DISK_FAILED',
      `cannot use the data directory ${path}: ${reason}; fix this, or choose another ` +
        'directory with --data-dir',
      { cause: error },
    );
  }
}

/** The path of the socket file, short enough for the system. */
function socketPath(dataDirectory: string, directoryFd: number): string {
  const path = `${dataDirectory}/${SOCKET_NAME}`;
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
  if (process.platform === 'linux') return `/proc/self/fd/${directoryFd}/${SOCKET_NAME}`;
  throw new MqError(
    'CONFIG_INVALID',
    `the path of the data directory ${dataDirectory} is too long for a lock; use a shorter one`,
  );
}

async function listen(
  address: string,
  dataDirectory: string,
  holderAddress: string,
): Promise<Server> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined); // The client disconnected.
    socket.end(String(process.pid));
  });
  server.unref();
  const code = await new Promise<string | null>((resolve) => {
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen(address, () => resolve(null));
  });
  if (code === null) return server;
  if (code === 'EADDRINUSE') throw locked(dataDirectory, (await queryHolder(holderAddress)).holder);
  throw new MqError(
    'DATA_DIRECTORY_LOCKED',
    `cannot lock the data directory ${dataDirectory}, which must be on a writable disk: ${code}`,
  );
}

/** Returns the process that listens on the socket file. Removes the file if none does. */
async function holderOf(path: string): Promise<string | null> {
  const { code, holder } = await queryHolder(path);
  if (code === 'ENOENT') return null;
  if (code !== 'ECONNREFUSED') return holder;
  unlinkSync(path);
  return null;
}

/** Queries the lock holder for its pid. */
function queryHolder(
  address: string,
): Promise<{ readonly code: string | null; readonly holder: string }> {
  return new Promise((resolve) => {
    let holder = '';
    const socket = connect(address);
    const done = (code: string | null): void => {
      socket.destroy();
      resolve({
        code,
        holder: /^\d+$/.test(holder) ? `process ${holder}` : 'a process that does not respond',
      });
    };
    socket.setTimeout(QUERY_TIMEOUT_MS, () => done(null));
    socket.on('data', (data) => (holder += data.toString('latin1')));
    socket.on('end', () => done(null));
    socket.on('error', (error: NodeJS.ErrnoException) => done(error.code ?? error.message));
  });
}

function locked(dataDirectory: string, holder: string): MqError {
  return new MqError(
    'DATA_DIRECTORY_LOCKED',
    `${dataDirectory} is in use by ${holder}. Stop that process, or give this one another data directory.`,
  );
}
