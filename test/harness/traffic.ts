import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { HOST } from './ports.js';

type PortKind = 'broker' | 'raft' | 'namesrv';

/** TCP relays that record everything that clients and nodes exchange. */
export class Traffic {
  /** The bytes of each direction of each connection since the last {@link take}. */
  readonly streams: { readonly kind: PortKind; readonly chunks: Buffer[] }[] = [];
  readonly #relays: Server[] = [];

  /** @returns the address of a new relay to a loopback port */
  async relay(kind: PortKind, port: number): Promise<string> {
    const forward = (from: Socket, to: Socket): void => {
      const chunks: Buffer[] = [];
      this.streams.push({ kind, chunks });
      from.on('data', (bytes: Buffer) => chunks.push(bytes)).pipe(to);
      from.on('error', () => to.destroy());
    };
    const relay = createServer({ noDelay: true }, (client) => {
      const server = connect({ host: HOST, port, noDelay: true });
      forward(client, server);
      forward(server, client);
    });
    this.#relays.push(relay);
    await once(relay.listen(0, HOST), 'listening');
    return `${HOST}:${(relay.address() as AddressInfo).port}`;
  }

  /** Returns and discards the recorded bytes, as Latin-1 text by kind of port. */
  take(): Record<string, string> {
    const traffic: Record<string, string> = {};
    for (const { kind, chunks } of this.streams)
      traffic[kind] = (traffic[kind] ?? '') + Buffer.concat(chunks.splice(0)).toString('latin1');
    return traffic;
  }

  close(): void {
    for (const relay of this.#relays) relay.close();
  }
}
