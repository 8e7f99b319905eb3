// The platforms and file formats of the release archives. A file is `{ name, mode, bytes }`.
import { buffer } from 'node:stream/consumers';
import { crc32, createGzip, deflateRawSync } from 'node:zlib';
import tar from 'tar-stream';

/** The name of each platform in the name of its archive, and in Node.js. */
export const PLATFORMS = {
  'linux-x64': 'linux-x64',
  'linux-arm64': 'linux-arm64',
  'macos-arm64': 'darwin-arm64',
  'windows-x64': 'win32-x64',
};

const ZIP_VERSION = 20;
const UTF8_NAMES = 0x800;
const DEFLATE = 8;

export function tarGzOf(files) {
  const pack = tar.pack();
  for (const { name, mode, bytes } of files) pack.entry({ name, mode }, bytes);
  pack.finalize();
  return buffer(pack.pipe(createGzip()));
}

/**
 * Writes the ZIP format of PKWARE's APPNOTE.TXT, section 4.3, without modes.
 * @throws RangeError above 65,535 files or 4 GiB
 */
export function zipOf(files) {
  const now = new Date();
  const time = (now.getHours() << 11) | (now.getMinutes() << 5);
  const date = ((now.getFullYear() - 1980) << 9) | ((now.getMonth() + 1) << 5) | now.getDate();
  const entries = [];
  const headers = [];
  let offset = 0;
  for (const { name, bytes } of files) {
    const path = Buffer.from(name);
    const deflated = deflateRawSync(bytes);
    const description = [
      uint16(ZIP_VERSION, UTF8_NAMES, DEFLATE, time, date),
      uint32(crc32(bytes), deflated.length, bytes.length),
      uint16(path.length, 0),
    ];
    const entry = Buffer.concat([uint32(0x04034b50), ...description, path, deflated]);
    entries.push(entry);
    headers.push(uint32(0x02014b50), uint16(ZIP_VERSION), ...description);
    headers.push(uint16(0, 0, 0), uint32(0, offset), path);
    offset += entry.length;
  }
  const directory = Buffer.concat(headers);
  const counts = uint16(0, 0, files.length, files.length);
  const end = [uint32(0x06054b50), counts, uint32(directory.length, offset), uint16(0)];
  return Buffer.concat([...entries, directory, ...end]);
}

const uint16 = (...values) => littleEndian(2, values);
const uint32 = (...values) => littleEndian(4, values);

function littleEndian(sizeBytes, values) {
  const bytes = Buffer.alloc(sizeBytes * values.length);
  values.forEach((value, i) => bytes.writeUIntLE(value, i * sizeBytes, sizeBytes));
  return bytes;
}
