/* For `node --require`: discards the writes to the ports that `cut-link.ts` has named. */
import { existsSync } from 'node:fs';
import { Socket } from 'node:net';

const FLAG = '--data-dir=';
const dataDir = process.argv.find((word) => word.startsWith(FLAG))?.slice(FLAG.length);
/** A stream that has lost bytes must not continue. */
const broken = new WeakSet<Socket>();

for (const name of ['_write', '_writev'] as const) {
  const write = Reflect.get(Socket.prototype, name) as (...args: unknown[]) => void;
  Object.assign(Socket.prototype, {
    [name](this: Socket, ...args: unknown[]): void {
      if (existsSync(`${dataDir}.cut-${this.remotePort}`)) broken.add(this);
      if (broken.has(this)) (args.at(-1) as () => void)();
      else write.apply(this, args);
    },
  });
}
