#!/bin/sh
# rocksdb-native 3.18.1 (RocksDB 10.5.1): a database with one small key grows by several kilobytes with every flush. RocksDB describes each
# flush and compaction in the file LOG, which by default is never rotated. The binding has no option for the log's size or level, and
# ignores unknown options without an error. One flush every five seconds adds more than 20 GB in a year.
#
# Seen: "max_log_file_size=0" and "LOG grows by more than 3500 bytes per flush: true". Exits with 1 when that has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm init -y > /dev/null
npm install --ignore-scripts --no-audit --no-fund --loglevel=error rocksdb-native@3.18.1 > /dev/null
node --input-type=module -e '
  import { readdirSync, readFileSync, statSync } from "node:fs";
  import RocksDB from "rocksdb-native";
  const db = new RocksDB("db", { maxLogFileSize: 65536 });
  await db.ready();
  const startBytes = statSync("db/LOG").size;
  for (let i = 0; i < 400; i++) {
    await db.put("key", String(i));
    await db.flush();
  }
  await db.close();
  const options = readdirSync("db").find((name) => name.startsWith("OPTIONS"));
  const [limit] = /max_log_file_size=\d+/.exec(readFileSync(`db/${options}`, "utf8"));
  const grows = (statSync("db/LOG").size - startBytes) / 400 > 3500;
  console.log(`${limit}\nLOG grows by more than 3500 bytes per flush: ${grows}`);
  process.exitCode = limit.endsWith("=0") && grows ? 0 : 1;
'
