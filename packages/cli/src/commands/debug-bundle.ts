import { writeFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { pack } from 'tar-stream';
import { errorText, MqError, VERSION } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { type Command, JSON_OPTION, printChange } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { counted, printable } from '../output.js';

const ROWS_MAX = 1_000;
const DIRECTORY = 'raftmq-debug';

/** The files about the whole cluster. None of these calls reads a message. */
const CLUSTER_FILES: Readonly<Record<string, (admin: AdminClient) => Promise<unknown>>> = {
  'doctor.json': ({ cluster }) => cluster.diagnose({ consumers: true }),
  'raft-status.json': ({ cluster }) => cluster.raftStatus({ digest: false }),
  'topics.json': ({ topics }) => topics.summarize({ sort: 'size', limit: ROWS_MAX }),
  'consumer-groups.json': ({ consumerGroups }) =>
    consumerGroups.summarize({ sort: 'state', limit: ROWS_MAX }),
};

/** A node or file that the bundle lacks. */
interface Missing {
  readonly name: string;
  readonly error: string;
}

/** `raftmq debug bundle`. */
export const debugBundleCommand: Command = {
  positionals: [],
  options: {
    output: {
      value: 'FILE',
      doc: 'the archive to create; by default raftmq-debug-TIME.tar.gz in the current directory',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The archive has no passwords, keys or message bodies. It has addresses, and the names of topics, consumer groups, clients and users.',
    'With access control, you must be a Super user. Nodes that do not respond are listed in manifest.json, and the exit code is then 1.',
  ],
  run: async ({ options, output }) => {
    const createdAt = new Date().toISOString();
    const file =
      options.text('output') || `${DIRECTORY}-${createdAt.replace(/[-:]|\.\d+/g, '')}.tar.gz`;
    const { files, nodes, missing } = await withAdmin(options, collect);
    files.set('manifest.json', toJson({ createdAt, cliVersion: VERSION, nodes, missing }));
    const archive = await toArchive(files);
    await writeFile(file, archive, { flag: 'wx', mode: 0o600 }).catch((error: unknown) => {
      const remedy = 'name a new file in a writable directory with --output';
      throw new MqError('BAD_REQUEST', `cannot create ${file} (${errorText(error)}); ${remedy}`);
    });
    for (const { name, error } of missing) output.note(printable(`missing ${name}: ${error}`));
    printChange(
      { options, output },
      `wrote ${file}: ${counted(nodes.length, 'node')}, ${Math.ceil(archive.length / 1024)} KiB`,
      { file, sizeBytes: archive.length, nodes, missing },
    );
    return missing.length === 0 ? 0 : 1;
  },
};

async function collect(
  admin: AdminClient,
): Promise<{ files: Map<string, string>; nodes: string[]; missing: Missing[] }> {
  const files = new Map<string, string>();
  const nodes: string[] = [];
  const missing: Missing[] = [];
  for (const node of await admin.cluster.debugInfo()) {
    // The name comes from the cluster, and must stay within its directory.
    const name = `${node.kind}s/${node.name.replace(/[^\w.-]|^\./g, '_')}`;
    if (node.error === null) nodes.push(name);
    else missing.push({ name, error: node.error });
    for (const [file, text] of Object.entries(node.files)) files.set(`${name}/${file}`, text);
  }
  await Promise.all(
    Object.entries(CLUSTER_FILES).map(([name, read]) =>
      read(admin).then(
        (value) => files.set(name, toJson(value)),
        (error: unknown) => missing.push({ name, error: errorText(error) }),
      ),
    ),
  );
  return { files, nodes, missing };
}

async function toArchive(files: ReadonlyMap<string, string>): Promise<Buffer> {
  const tar = pack();
  for (const [name, text] of files) tar.entry({ name: `${DIRECTORY}/${name}`, mode: 0o600 }, text);
  tar.finalize();
  return gzipSync(await buffer(tar as AsyncIterable<Buffer>));
}

function toJson(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}
