// Bundles the console's web app into static files. It checks no types: `npm run verify` does.
import { build } from 'esbuild';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { root } from './run.mjs';

const source = join(root, 'packages', 'console', 'web');
const target = join(root, 'packages', 'cli', 'bundle', 'console-web');

/**
 * Writes index.html and its assets, whose names contain a hash of their content.
 * @returns the paths of the source files that they contain
 */
export async function bundleWeb() {
  const assets = join(target, 'assets');
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: { console: join(source, 'src', 'main.tsx') },
    outdir: assets,
    entryNames: '[name]-[hash]',
    bundle: true,
    minify: true,
    charset: 'utf8',
    format: 'esm',
    conditions: ['source'],
    target: 'es2022',
    loader: { '.svg': 'dataurl' },
    logLevel: 'warning',
    metafile: true,
    write: false,
  });
  const names = outputFiles.map(({ path }) => basename(path));
  const asset = (extension) => `assets/${names.find((name) => name.endsWith(extension))}`;
  const logo = await readFile(join(source, 'src', 'shell', 'logo.svg'), 'base64');
  const page = (await readFile(join(source, 'index.html'), 'utf8'))
    .replace('__SCRIPT__', asset('.js'))
    .replace('__STYLES__', asset('.css'))
    .replace('__LOGO__', `data:image/svg+xml;base64,${logo}`);

  // In this order, a console that is running never serves a page without its assets.
  await mkdir(assets, { recursive: true });
  for (const { path, contents } of outputFiles) await writeFile(path, contents);
  await writeFile(join(target, 'index.html'), page);
  for (const name of await readdir(assets))
    if (!names.includes(name)) await rm(join(assets, name), { force: true });

  return Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await bundleWeb();
