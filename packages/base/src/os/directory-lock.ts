import { once } from 'node:events';
import * as fs from 'node:fs';
import { connect, createServer, type Server } from 'node:net';
import { errorText, MqError } from '../errors.js';
import { removeSync, retryWhileInUse, systemErrorCode } from './files.js';
import { makeDirectories } from './make-directories.js';
import { operatingSystem } from './system.js';

const SOCKET_NAME = 'lock.sock';
/** The limit for the path of a Unix socket is 107 bytes. */
const SOCKET_PATH_BYTES_MAX = 100;
/** The time that the holder has to respond, or that a virus scanner has to close the lock file. */
const QUERY_TIMEOUT_MS = 1000;
/** The flags of `open` that lock a file, which Node.js passes on but does not name. */
const LOCK_FLAGS = {
  // libuv's UV_FS_O_EXLOCK and UV_FS_O_TEMPORARY: no sharing, and deleted when it is closed.
  windows: 0x1000_0000 | 0x40,
  // O_EXLOCK of <sys/fcntl.h>.
  macos: 0x20 | fs.constants.O_NONBLOCK,
};

/** Locks a data directory against other processes until it is released or the process exits. */
export interface DirectoryLock {
  release(): Promise<void>;
}

/** Registers how to undo a step of locking. The steps are undone in reverse order. */
type OnRelease = (undo: () => unknown) => void;

/**
 * Creates the data directory if it is missing, and locks it for this process. The kernel releases the
 * lock when the process exits, so there are no stale locks. The lock does not exclude another machine
 * that mounts the same directory. Windows cannot rename the directory while it is locked.
 *
 * @throws MqError DATA_DIRECTORY_LOCKED naming the process that holds the lock; DISK_FAILED if the
 *   directory cannot be created or written
 */
export async function lockDataDirectory(dataDirectory: string): Promise<DirectoryLock> {
  prepareDirectory(dataDirectory);
  const steps: (() => unknown)[] = [];
  const onRelease: OnRelease = (undo) => void steps.unshift(undo);
  const release = async (): Promise<void> => {
    for (const undo of steps.splice(0)) await undo();
  };
  const system = operatingSystem();
  try {
    if (system === 'linux') await lockWithSockets(dataDirectory, onRelease);
    else await lockWithFile(dataDirectory, system, onRelease);
  } catch (error) {
    await release();
    if (error instanceof MqError) throw error;
    throw new MqError(
      'DATA_DIRECTORY_LOCKED',
      `cannot lock the data directory ${dataDirectory}, which must be on a writable disk: ${systemErrorCode(error)}`,
      { cause: error },
    );
  }
  return { release };
}

/**
 * Node.js cannot lock a file on Linux, so the lock consists of two listening sockets:
 *
 * - An abstract socket named after the directory's device and inode. It is exclusive, leaves no
 *   file, and serializes processes that start at the same time.
 * - `<data>/lock.sock`, which also excludes containers that share the directory but not the network
 *   namespace. A socket file without a listener is stale and is replaced.
 */
async function lockWithSockets(dataDirectory: string, onRelease: OnRelease): Promise<void> {
  const directoryFd = fs.openSync(dataDirectory, 'r');
  // Closing a server unlinks its path, which may use this descriptor.
  onRelease(() => fs.closeSync(directoryFd));
  const hold = async (address: string): Promise<void> => {
    const server = await listenAsHolder(address, dataDirectory);
    onRelease(() => new Promise((resolve) => server.close(resolve)));
  };
  const { dev, ino } = fs.fstatSync(directoryFd);
  await hold(`\0raftmq-data-${dev}-${ino}`);
  const fullPath = `${dataDirectory}/${SOCKET_NAME}`;
  const isShort = Buffer.byteLength(fullPath) <= SOCKET_PATH_BYTES_MAX;
  const path = isShort ? fullPath : `/proc/self/fd/${directoryFd}/${SOCKET_NAME}`;
  const holder = await holderOf(path);
  if (holder !== null) throw locked(dataDirectory, holder);
  await hold(path);
}

/** Opens `<data>/lock` exclusively. Windows lets no one read it, so `lock.pid` names the holder. */
async function lockWithFile(
  dataDirectory: string,
  system: keyof typeof LOCK_FLAGS,
  onRelease: OnRelease,
): Promise<void> {
  const path = `${dataDirectory}/lock`;
  const pidFile = `${path}.pid`;
  const flags = fs.constants.O_RDWR | fs.constants.O_CREAT | LOCK_FLAGS[system];
  let fd: number;
  try {
    fd = await retryWhileInUse(() => fs.openSync(path, flags, 0o600), QUERY_TIMEOUT_MS);
  } catch (error) {
    if (!['EBUSY', 'EAGAIN'].includes(systemErrorCode(error))) throw error;
    const pid = await fs.promises.readFile(pidFile, 'latin1').catch(() => '');
    throw locked(dataDirectory, holderName(pid));
  }
  onRelease(() => fs.closeSync(fd));
  if (system === 'macos') {
    // The previous holder may have deleted the file between its lookup and its lock.
    if (fs.fstatSync(fd).nlink === 0) throw locked(dataDirectory, holderName(''));
    onRelease(() => removeSync(path));
  }
  // Only the error of a second process needs this file, so its failures are ignored.
  onRelease(() =>
    retryWhileInUse(() => fs.promises.unlink(pidFile), QUERY_TIMEOUT_MS).catch(() => undefined),
  );
  await fs.promises.writeFile(pidFile, String(process.pid), { mode: 0o600 }).catch(() => undefined);
}

/** Explanations of the system errors from creating or writing the data directory. */
const REASONS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EROFS: 'its file system is read-only',
  ENOSPC: 'its disk is full, or has no free inodes',
  ENOTDIR: 'a part of the path is not a directory',
  EEXIST: 'the path is a broken symbolic link',
  ENOENT: 'the directory cannot be created',
};

function prepareDirectory(path: string): void {
  try {
    makeDirectories(path, 0o700);
    fs.opendirSync(path).closeSync();
    fs.accessSync(path, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK);
  } catch (error) {
    const reason = REASONS[systemErrorCode(error)] ?? errorText(error);
    throw new MqError(
      'DISK_FAILED',
      `cannot use the data directory ${path}: ${reason}; fix this, or choose another ` +
        'directory with --data-dir',
      { cause: error },
    );
  }
}

async function listenAsHolder(address: string, dataDirectory: string): Promise<Server> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined); // The client disconnected.
    socket.end(String(process.pid), () => socket.destroy());
  });
  server.unref();
  try {
    await once(server.listen(address), 'listening');
    return server;
  } catch (error) {
    if (systemErrorCode(error) !== 'EADDRINUSE') throw error;
    throw locked(dataDirectory, (await queryHolder(address)).holder);
  }
}

/** Returns the process that listens on the socket file. Removes the file if none does. */
async function holderOf(path: string): Promise<string | null> {
  const { code, holder } = await queryHolder(path);
  if (code === 'ENOENT') return null;
  if (code !== 'ECONNREFUSED') return holder;
  fs.unlinkSync(path);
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
      resolve({ code, holder: holderName(holder) });
    };
    socket.setTimeout(QUERY_TIMEOUT_MS, () => done(null));
    socket.on('data', (data) => (holder += data.toString('latin1')));
    socket.on('end', () => done(null));
    socket.on('error', (error: NodeJS.ErrnoException) => done(error.code ?? error.message));
  });
}

function holderName(pid: string): string {
  return /^\d+$/.test(pid) ? `process ${pid}` : 'a process that does not respond';
}

function locked(dataDirectory: string, holder: string): MqError {
  return new MqError(
    'DATA_DIRECTORY_LOCKED',
    `${dataDirectory} is in use by ${holder}. Stop that process, or give this one another data directory.`,
  );
}
