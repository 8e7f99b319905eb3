'use strict';
// Adapts the installed Linux binary of rocksdb-native to glibc 2.28 and the libstdc++ of GCC 8, the
// oldest that Node.js supports (ADR 0082). npm runs this file after an installation. It changes only
// what the binary asks of the dynamic loader, never its code, and a second run changes nothing.
const { existsSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { dirname, join } = require('node:path');

/** The newest symbol version of each kind that those libraries have. */
const NEWEST_VERSIONS = { GLIBC: '2.28', GLIBCXX: '3.4.25', CXXABI: '1.3.11' };
/** The binary names this library but uses none of its symbols, so compat.c takes its place. */
const UNUSED_LIBRARY = 'libatomic.so.1';
/** `$ORIGIN/` and this name must be exactly as long as the name that they replace. */
const COMPAT_FILE = 'old.so';

// Constants of the ELF format.
const SHT_GNU_VERNEED = 0x6ffffffe;
const SHT_GNU_VERSYM = 0x6fffffff;
const VER_FLG_WEAK = 2;
const VER_NDX_GLOBAL = 1;

/** Returns the sections of a 64-bit little-endian ELF file. Their bytes share its memory. */
function sectionsOf(file) {
  const tableAt = Number(file.readBigUInt64LE(0x28));
  return Array.from({ length: file.readUInt16LE(0x3c) }, (_, index) => {
    const header = file.subarray(tableAt + index * file.readUInt16LE(0x3a));
    const start = Number(header.readBigUInt64LE(0x18));
    const bytes = file.subarray(start, start + Number(header.readBigUInt64LE(0x20)));
    return { type: header.readUInt32LE(4), link: header.readUInt32LE(0x28), bytes };
  });
}

/** Yields the records of a list in which each has the distance to the next one at `nextAt`. */
function* linkedRecords(first, nextAt) {
  for (let record = first; ; record = record.subarray(record.readUInt32LE(nextAt))) {
    yield record;
    if (record.readUInt32LE(nextAt) === 0) return;
  }
}

/** @param name a symbol version, such as `GLIBC_2.34` */
function isTooNew(name) {
  const [kind, version] = name.split('_');
  const newest = NEWEST_VERSIONS[kind];
  return newest !== undefined && version.localeCompare(newest, 'en', { numeric: true }) > 0;
}

/** Makes the newer versions optional, and lets their symbols resolve to any version. */
function adapt(file) {
  const sections = sectionsOf(file);
  const needs = sections.find(({ type }) => type === SHT_GNU_VERNEED);
  const names = sections[needs.link].bytes;
  const optional = new Set();
  for (const library of linkedRecords(needs.bytes, 12))
    for (const version of linkedRecords(library.subarray(library.readUInt32LE(8)), 12)) {
      const nameAt = version.readUInt32LE(8);
      if (!isTooNew(names.toString('latin1', nameAt, names.indexOf(0, nameAt)))) continue;
      version.writeUInt16LE(VER_FLG_WEAK, 4);
      optional.add(version.readUInt16LE(6));
    }

  const symbols = sections.find(({ type }) => type === SHT_GNU_VERSYM).bytes;
  for (let at = 0; at < symbols.length; at += 2)
    if (optional.has(symbols.readUInt16LE(at))) symbols.writeUInt16LE(VER_NDX_GLOBAL, at);

  const unusedAt = names.indexOf(`${UNUSED_LIBRARY}\0`);
  if (unusedAt >= 0) names.write(`$ORIGIN/${COMPAT_FILE}`, unusedAt);
  return file;
}

/** Never writes in place: a process may have loaded the file, or a package store may share it. */
function replaceFile(path, bytes) {
  if (existsSync(path) && readFileSync(path).equals(bytes)) return;
  const temporary = `${path}.${process.pid}`;
  writeFileSync(temporary, bytes);
  renameSync(temporary, path);
}

const compat = join(__dirname, `compat-${process.arch}.so`);
if (process.platform === 'linux' && existsSync(compat)) {
  const installed = dirname(require.resolve('rocksdb-native'));
  const directory = join(installed, 'prebuilds', `linux-${process.arch}`);
  const binary = join(directory, 'rocksdb-native.node');
  replaceFile(join(directory, COMPAT_FILE), readFileSync(compat));
  replaceFile(binary, adapt(readFileSync(binary)));
}
