'use strict';
// Adapts a copy of the Linux binary of rocksdb-native to glibc 2.28 and the libstdc++ of GCC 8, the
// oldest that Node.js supports (ADR 0082). It changes only what the binary asks of the dynamic
// loader, never its code. scripts/bundle.mjs writes the result.
const { createHash } = require('node:crypto');
const { readFileSync } = require('node:fs');
const { dirname, join } = require('node:path');

/** The SHA-256 of each binary of rocksdb-native 3.18.1. compat.c is written for exactly these. */
const ORIGINALS = {
  x64: '04b10bc0bf522ff0f7e611ee940226895bd1361a59dea1ce67dc38b7402b7cf5',
  arm64: 'c368480d00d6cec5ff1c94f64a06fae5a08434b9a4265b485e1c2e16a526ccce',
};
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

/**
 * @returns pairs of a relative path and its bytes: for each architecture, the adapted binary and the
 * library that it needs
 * @throws if an installed binary is not the expected one
 */
function adaptedFiles() {
  const installed = dirname(require.resolve('rocksdb-native'));
  return Object.entries(ORIGINALS).flatMap(([arch, digest]) => {
    const binary = join('prebuilds', `linux-${arch}`, 'rocksdb-native.node');
    const original = readFileSync(join(installed, binary));
    if (createHash('sha256').update(original).digest('hex') !== digest)
      throw new Error(
        `${join(installed, binary)} does not have the SHA-256 that ${__filename} names: run ` +
          '"npm ci". After an update of rocksdb-native, change it there and run the job older-linux',
      );
    return [
      [binary, adapt(original)],
      [join(dirname(binary), COMPAT_FILE), readFileSync(join(__dirname, `compat-${arch}.so`))],
    ];
  });
}

module.exports = { adaptedFiles };
