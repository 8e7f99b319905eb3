import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { errorText } from '@raftmq/base';
import { AdminClient } from '@raftmq/client';
import { type OptionTable, type ParsedOptions, UsageError } from './command.js';

const DEFAULT_NAMESRV = '127.0.0.1:9876';
const heading = 'Connection options:';

/** TLS flags; see {@link tlsOf}. */
export const TLS_OPTIONS: OptionTable = {
  tls: { doc: "connect with TLS and verify the server's certificate", heading },
  'tls-ca': {
    value: 'FILE',
    doc: 'verify with the CA certificates in this PEM file; implies --tls',
    heading,
  },
  insecure: { doc: 'accept any certificate; implies --tls', heading },
};

/** Flags of the commands that administer a cluster. */
export const ADMIN_OPTIONS: OptionTable = {
  namesrv: {
    value: 'ADDRESSES',
    doc: 'NameServers, as host:port;host:port',
    default: DEFAULT_NAMESRV,
    env: ['RAFTMQ_NAMESRV', 'NAMESRV_ADDR'],
    heading,
  },
  endpoints: {
    value: 'ADDRESSES',
    doc: 'brokers, as host:port;host:port; overrides --namesrv',
    env: ['RAFTMQ_ENDPOINTS'],
    heading,
  },
  ...TLS_OPTIONS,
};

/** Flags of the commands that send or receive messages. */
export const CLIENT_OPTIONS: OptionTable = {
  endpoints: {
    value: 'ADDRESSES',
    doc: 'brokers, as host:port;host:port',
    default: '127.0.0.1:8081',
    env: ['RAFTMQ_ENDPOINTS'],
    heading,
  },
  ...TLS_OPTIONS,
};

/**
 * Returns the client's TLS options, or null for plaintext. Certificates are verified unless
 * `--insecure` is given.
 *
 * @throws UsageError if the flags contradict each other, or the CA file has no certificate
 */
export function tlsOf(
  options: ParsedOptions,
): { readonly verify: boolean; readonly rootCertificatesFile?: string } | null {
  const insecure = options.flag('insecure');
  if (!options.isFlag('tls-ca'))
    return insecure || options.flag('tls') ? { verify: !insecure } : null;
  if (insecure) throw new UsageError('--tls-ca and --insecure cannot be used together');
  const file = options.text('tls-ca');
  try {
    new X509Certificate(readFileSync(file));
  } catch (error) {
    throw new UsageError(`cannot read a certificate from --tls-ca "${file}": ${errorText(error)}`);
  }
  return { verify: true, rootCertificatesFile: file };
}

/**
 * Returns the cluster's addresses. Flags override variables, then `--endpoints` overrides
 * `--namesrv`.
 */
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

/** Returns the brokers from `--endpoints`, or else those registered with the NameServers. */
export async function endpointsOf(options: ParsedOptions): Promise<string> {
  const addresses = addressesOf(options);
  if ('endpoints' in addresses) return addresses.endpoints;
  const groups = await withAdmin(options, (admin) => admin.brokerGroups.list());
  return groups
    .flatMap(({ replicas }) => replicas.map(({ grpcAddress }) => grpcAddress))
    .filter((address) => address !== '')
    .join(';');
}
