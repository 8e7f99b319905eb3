/* Makes JavaScript see macOS, and no /proc. Node.js itself still needs /proc. See imitate.sh. */
const fs = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');

Object.defineProperty(process, 'platform', { value: 'darwin' });

const hidden = (path) => (typeof path === 'string' ? path.replace(/^\/proc\b/, '/no-proc') : path);
for (const owner of [fs, fs.promises])
  for (const operation of ['exists', 'open', 'readFile', 'readdir', 'stat', 'writeFile'])
    for (const name of [operation, `${operation}Sync`]) {
      if (owner[name] === undefined) continue;
      owner[name] = new Proxy(owner[name], {
        apply: (call, self, [path, ...rest]) => call.call(self, hidden(path), ...rest),
      });
    }
syncBuiltinESMExports();
