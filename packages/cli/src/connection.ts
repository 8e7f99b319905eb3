import { AdminClient } from '@raftmq/client';
import { type OptionTable, type ParsedOptions } from './command.js';

const DEFAULT_NAMESRV = '127.0.0.1:9876';

/** Flags of commands that administrate a cluster. */
export const ADMIN_OPTIONS: OptionTable = {
  namesrv: {
    value: 'ADDRESSES',
    doc: `NameServers, host:port;host:port (${DEFAULT_NAMESRV} when nothing is given)`,
    env: ['RAFTMQ_NAMESRV', 'NAMESRV_ADDR'],
  },
  endpoints: {
    value: 'ADDRESSES',
    doc: 'brokers, host:port;host:port; wins over --namesrv',
    env: ['RAFTMQ_ENDPOINTS'],
  },
  tls: { doc: 'connect with TLS; any certificate is accepted' },
};

/** Flags of commands that send or receive. */
export const CLIENT_OPTIONS: OptionTable = {
  endpoints: {
    value: 'ADDRESSES',
    doc: 'brokers, host:port;host:port',
    default: '127.0.0.1:8081',
    env: ['RAFTMQ_ENDPOINTS'],
  },
  tls: { doc: 'connect with TLS; any certificate is accepted' },
};

/** TLS as the flag `--tls` asks for it. */
export function tlsOf(options: ParsedOptions): { readonly verify: boolean } | null {
  return options.flag('tls') ? { verify: false } : null;
}

/** Where the cluster is. A flag wins over the environment, then `--endpoints` over `--namesrv`. */
export function addressesOf(
  options: ParsedOptions,
): { readonly endpoints: string } | { readonly namesrv: string } {
  const endpoints = options.text('endpoints');
  const namesrv = options.text('namesrv');
  const overruled = options.isFlag('namesrv') && !options.isFlag('endpoints');
  if (endpoints !== '' && !overruled) return { endpoints };
  return { namesrv: namesrv === '' ? DEFAULT_NAMESRV : namesrv };
}

/** Runs `work` with an administration client and closes it. */
export async function withAdmin<T>(
  options: ParsedOptions,
  work: (admin: AdminClient) => Promise<T>,
): Promise<T> {
  const admin = new AdminClient({ ...addressesOf(options), tls: tlsOf(options) });
  try {
    return await work(admin);
  } finally {
    admin.close();
  }
}

/** Brokers as given, else those that the NameServer knows. */
export async function endpointsOf(options: ParsedOptions): Promise<string> {
  const addresses = addressesOf(options);
  if ('endpoints' in addresses) return addresses.endpoints;
  const groups = await withAdmin(options, (admin) => admin.groups());
  return groups
    .flatMap(({ replicas }) => replicas.map(({ grpcAddress }) => grpcAddress))
    .filter((address) => address !== '')
    .join(';');
}
