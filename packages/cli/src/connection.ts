import { ClusterSecret } from '@raftmq/auth';
import { errorText, isMqError, MqError } from '@raftmq/base';
import {
  AdminClient,
  type AdminClientOptions,
  type ClientCredentials,
  type ClientOptions,
} from '@raftmq/client';
import { decodeReason } from '@raftmq/protocol';
import { ClientDialer, type ClientTls } from '@raftmq/rpc';
import { type OptionTable, type ParsedOptions, UsageError, type Variables } from './command.js';
import { type Context, contextNamed, readContexts } from './contexts.js';
import { readPasswordFile } from './password-input.js';

const DEFAULT_NAMESRV = '127.0.0.1:9876';
const heading = 'Connection options:';

/** TLS flags; see {@link tlsOf}. */
const TLS_OPTIONS: OptionTable = {
  tls: { doc: "connect with TLS and verify the server's certificate", heading },
  'tls-ca': {
    value: 'FILE',
    doc: 'verify with the CA certificates in this PEM file; implies --tls',
    env: ['RAFTMQ_TLS_CA'],
    heading,
  },
  'tls-cert': {
    value: 'FILE',
    doc: 'present the client certificate in this PEM file; implies --tls',
    env: ['RAFTMQ_TLS_CERT'],
    heading,
  },
  'tls-key': {
    value: 'FILE',
    doc: 'the PEM private key of --tls-cert',
    env: ['RAFTMQ_TLS_KEY'],
    heading,
  },
  'tls-server-name': {
    value: 'NAME',
    doc: "expect this name in every server's certificate instead of its host; implies --tls",
    env: ['RAFTMQ_TLS_SERVER_NAME'],
    heading,
  },
  insecure: { doc: 'accept any certificate; implies --tls', heading },
};

/** The flags that say who you are and how the connection is protected; see {@link securityOf}. */
const SECURITY_OPTIONS: OptionTable = {
  user: {
    value: 'NAME',
    doc: 'sign requests as this user; the password comes from RAFTMQ_PASSWORD or --password-file',
    env: ['RAFTMQ_USER'],
    heading,
  },
  'password-file': {
    value: 'FILE',
    doc: "a file with the user's password",
    env: ['RAFTMQ_PASSWORD_FILE'],
    heading,
  },
  ...TLS_OPTIONS,
};

const CONTEXT_OPTION: OptionTable = {
  context: {
    value: 'NAME',
    doc: 'use the connection options that "raftmq context set" saved',
    env: ['RAFTMQ_CONTEXT'],
    heading,
  },
};

/** The flags that a context saves. */
export const CONTEXT_OPTIONS: OptionTable = {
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
  ...SECURITY_OPTIONS,
};

/** Flags of the commands that connect to one cluster. */
export const CLIENT_OPTIONS: OptionTable = { ...CONTEXT_OPTION, ...CONTEXT_OPTIONS };

/** Flags of the commands that connect only through {@link withAdmin}. */
export const ADMIN_OPTIONS: OptionTable = {
  ...CLIENT_OPTIONS,
  // No variable: a broker's container sets it, and a command there must still run as its user.
  'cluster-secret-file': {
    value: 'FILE',
    doc: 'sign requests with the cluster secret instead of as a user; this has all permissions, and works while a broker cannot check users',
    heading,
  },
};

const SIDE_VARIABLES = {
  from: {
    user: 'RAFTMQ_FROM_USER',
    password: 'RAFTMQ_FROM_PASSWORD',
    file: 'RAFTMQ_FROM_PASSWORD_FILE',
  },
  to: { user: 'RAFTMQ_TO_USER', password: 'RAFTMQ_TO_PASSWORD', file: 'RAFTMQ_TO_PASSWORD_FILE' },
} as const;
type Side = keyof typeof SIDE_VARIABLES;

/** Flags of the commands that connect to two clusters; see {@link sideOf}. */
export const TWO_CLUSTER_OPTIONS: OptionTable = {
  ...sideOptions('from'),
  ...sideOptions('to'),
  ...SECURITY_OPTIONS,
};

/** Flags for the Apache RocketMQ cluster that RaftMQ joins; see {@link oldSecurityOf}. */
export const OLD_CLUSTER_OPTIONS: OptionTable = Object.fromEntries(
  Object.entries(sideOptions('from'))
    .filter(([name]) => name !== 'from-context')
    .map(([name, spec]) => [
      name,
      {
        ...spec,
        doc: spec.doc.replace(/for --from(, instead of --user| only)/, 'for the old cluster'),
      },
    ]),
);

/** Returns the security options for the old cluster. Those for RaftMQ never apply to it. */
export function oldSecurityOf(options: ParsedOptions, variables: Variables): Security {
  const unset = [...Object.keys(CONTEXT_OPTIONS), 'password'].map(
    (flag) => [flag, undefined] as const,
  );
  const { password } = SIDE_VARIABLES.from;
  const own = options.with(Object.fromEntries(unset));
  return securityOf(withSide(own, options, { [password]: variables[password] }, 'from'));
}

function sideOptions(side: Side): OptionTable {
  const { user, password, file } = SIDE_VARIABLES[side];
  return {
    [`${side}-context`]: {
      value: 'NAME',
      doc: `a saved context with the addresses, user and TLS options for --${side}`,
      heading,
    },
    [`${side}-user`]: {
      value: 'NAME',
      doc: `the user for --${side}, instead of --user; the password comes from ${password} or --${side}-password-file`,
      env: [user],
      heading,
    },
    [`${side}-password-file`]: {
      value: 'FILE',
      doc: `a file with the password of --${side}-user`,
      env: [file],
      heading,
    },
    ...Object.fromEntries(
      Object.entries(TLS_OPTIONS).map(([name, { env: _env, ...spec }]) => [
        `${side}-${name}`,
        { ...spec, doc: `--${name} for --${side} only` },
      ]),
    ),
  };
}

/**
 * Completes the connection flags of a command with its context and its password.
 *
 * Flags override the context, and the context replaces the variables. The current context applies
 * only if no address is given, so that its credentials never reach another cluster by accident.
 *
 * @throws UsageError if the context is unknown, or the flags name a user and the cluster secret
 */
export function withConnection(options: ParsedOptions, variables: Variables): ParsedOptions {
  if (options.isFlag('cluster-secret-file') && options.isFlag('user'))
    throw new UsageError('--user and --cluster-secret-file cannot be used together');
  const hasAddress = options.isGiven('endpoints') || options.isGiven('namesrv');
  if (hasAddress && !options.has('context')) return withPassword(options, variables);
  const contexts = readContexts(variables);
  const name = options.has('context') ? options.text('context') : contexts.current;
  if (name === null) return withPassword(options, variables);
  return withContext(options, contextNamed(contexts, name), variables);
}

/**
 * Returns a warning if an address in the environment keeps the current context from applying.
 *
 * @param options those of a command; one that names its cluster itself gets no warning
 */
export function disabledContextWarnings(variables: Variables, options?: ParsedOptions): string[] {
  const flags = ['endpoints', 'namesrv'];
  if (options?.has('context') || flags.some((flag) => options?.isFlag(flag))) return [];
  const names = flags
    .filter((flag) => options?.isGiven(flag) ?? true)
    .flatMap((flag) => CONTEXT_OPTIONS[flag]!.env ?? [])
    .filter((name) => variables[name]);
  if (names.length === 0) return [];
  let current;
  try {
    current = readContexts(variables).current;
  } catch (error) {
    // The command has an address, so it does not need the file.
    if (error instanceof UsageError) return [error.message];
    throw error;
  }
  if (current === null) return [];
  return [
    `the current context ${current} is not used while ${names.join(' or ')} is set; run "unset ${names.join(' ')}", or add --context ${current}`,
  ];
}

function withContext(
  options: ParsedOptions,
  context: Context,
  variables: Variables,
): ParsedOptions {
  const anyFlag = (...names: string[]): boolean => names.some((name) => options.isFlag(name));
  // Values that belong together are overridden together.
  const overridden = [
    ...(anyFlag('endpoints', 'namesrv') ? ['endpoints', 'namesrv'] : []),
    ...(anyFlag('user', 'password-file') ? ['password', 'password-file'] : []),
  ];
  const saved = (name: string): string | undefined =>
    overridden.includes(name) ? undefined : context[name];
  const names = Object.keys(CONTEXT_OPTIONS).filter((name) => !options.isFlag(name));
  return options.with({
    ...Object.fromEntries(names.map((name) => [name, saved(name)])),
    password: saved('password') ?? variables['RAFTMQ_PASSWORD'],
  });
}

/** Without a user, the variables of the first admin apply: a broker's container has them. */
function withPassword(options: ParsedOptions, variables: Variables): ParsedOptions {
  if (options.has('user') || options.has('password-file'))
    return options.with({ password: variables['RAFTMQ_PASSWORD'] });
  const password = variables['RAFTMQ_ADMIN_PASSWORD'];
  const file = variables['RAFTMQ_ADMIN_PASSWORD_FILE'];
  if (!password && !file) return options;
  const user = variables['RAFTMQ_ADMIN_USER'] || 'admin';
  return options.with({ user, password, 'password-file': file });
}

/** How a client authenticates, and how it protects its connections. */
export type Security = Pick<ClientOptions, 'credentials' | 'tls'>;

/**
 * Returns the security options of a client.
 *
 * @throws UsageError if a user has no password, a password has no user, or a file is unusable
 */
export function securityOf(options: ParsedOptions): Security {
  return { credentials: credentialsOf(options), tls: tlsOf(options) };
}

function credentialsOf(options: ParsedOptions): ClientCredentials | null {
  const accessKey = options.text('user');
  const file = options.text('password-file');
  const secretKey = file === '' ? options.text('password') : readPasswordFile(file);
  if (accessKey !== '' && secretKey === '')
    throw new UsageError(
      `the user ${accessKey} has no password: set RAFTMQ_PASSWORD, or use --password-file`,
    );
  if (accessKey === '' && file !== '')
    throw new UsageError('--password-file needs a user: add --user, or set RAFTMQ_USER');
  return accessKey === '' ? null : { accessKey, secretKey };
}

/**
 * Returns the connection to one of the two clusters of a command. The flags of that side override
 * its context, which overrides the flags for both sides.
 *
 * @param kind which addresses of a context the command needs
 * @throws UsageError if the side has no address, or its credentials are incomplete
 */
export function sideOf<Kind extends 'endpoints' | 'namesrv'>(
  { options, variables }: { readonly options: ParsedOptions; readonly variables: Variables },
  side: Side,
  kind: Kind,
): Security & Record<Kind, string> {
  let own = withPassword(options, variables);
  const name = options.text(`${side}-context`);
  if (name !== '') {
    const unset = Object.keys(CONTEXT_OPTIONS).map((flag) => [flag, undefined] as const);
    const context = contextNamed(readContexts(variables), name);
    own = withContext(options.with(Object.fromEntries(unset)), context, variables);
    if (!options.has(side) && !own.isGiven(kind))
      throw new UsageError(`the context ${name} has no --${kind}: add --${side} ADDRESSES`);
  }
  own = withSide(own, options, variables, side);
  const addresses = name === '' || options.has(side) ? options.required(side) : own.text(kind);
  return { ...({ [kind]: addresses } as Record<Kind, string>), ...securityOf(own) };
}

/** Overrides the flags in `own` with those that `options` has for one side. */
function withSide(
  own: ParsedOptions,
  options: ParsedOptions,
  variables: Variables,
  side: Side,
): ParsedOptions {
  const variable = SIDE_VARIABLES[side].password;
  const password = variables[variable];
  const file = options.text(`${side}-password-file`);
  if (password || file !== '') own = own.with({ password, 'password-file': file });
  else if (options.has(`${side}-user`))
    throw new UsageError(
      `--${side}-user has no password: set ${variable}, or use --${side}-password-file`,
    );
  if (options.has(`${side}-user`)) own = own.with({ user: options.text(`${side}-user`) });
  const tlsFlags = Object.keys(TLS_OPTIONS).filter((flag) => options.isFlag(`${side}-${flag}`));
  return own.with(
    Object.fromEntries(tlsFlags.map((flag) => [flag, options.text(`${side}-${flag}`)])),
  );
}

/**
 * Returns the client's TLS options, or null for plaintext. Certificates are verified unless
 * `--insecure` is given.
 *
 * @throws UsageError if the flags contradict each other, or a file is unusable
 */
export function tlsOf(options: ParsedOptions): ClientTls | null {
  const insecure = options.flag('insecure');
  // An empty flag is a mistake, such as an unset shell variable, and must not mean plaintext.
  const isSet = (name: string): boolean => options.isFlag(name) || options.has(name);
  const option = (name: string, key: keyof ClientTls): ClientTls =>
    isSet(name) ? { [key]: options.text(name) } : {};
  if (insecure && options.isFlag('tls-ca'))
    throw new UsageError('--tls-ca and --insecure cannot be used together');
  if (isSet('tls-cert') !== isSet('tls-key'))
    throw new UsageError('--tls-cert and --tls-key must be given together');
  const roots = insecure ? {} : option('tls-ca', 'rootCertificatesFile');
  const identity = { ...option('tls-cert', 'certificateFile'), ...option('tls-key', 'keyFile') };
  const tls = { ...roots, ...identity, ...option('tls-server-name', 'serverName') };
  for (const [flag, files] of [
    ['--tls-ca', roots],
    ['--tls-cert', identity],
  ] as const) {
    try {
      new ClientDialer(files).readFiles();
    } catch (error) {
      throw new UsageError(`cannot read a certificate from ${flag}: ${errorText(error)}`);
    }
  }
  const isSecure = insecure || options.flag('tls') || Object.keys(tls).length > 0;
  return isSecure ? { verify: !insecure, ...tls } : null;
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

/** The cluster secret replaces the user of a context or of the variables. */
function adminSecurityOf(options: ParsedOptions): AdminClientOptions {
  if (!options.isFlag('cluster-secret-file')) return securityOf(options);
  const file = options.required('cluster-secret-file');
  return { tls: tlsOf(options), sign: new ClusterSecret(file).signCall };
}

/** Runs `work` with an administration client and closes it. */
export async function withAdmin<T>(
  options: ParsedOptions,
  work: (admin: AdminClient) => Promise<T>,
): Promise<T> {
  const admin = new AdminClient({ ...addressesOf(options), ...adminSecurityOf(options) });
  try {
    return await work(admin);
  } catch (error) {
    // A broker takes a call with an invalid signature for that of an anonymous client.
    const isAnonymous = isMqError(error) && decodeReason(error).reason === 'no-credentials';
    if (!isAnonymous || !options.isFlag('cluster-secret-file')) throw error;
    throw new MqError(
      'UNAUTHORIZED',
      `the broker does not accept the secret in ${options.text('cluster-secret-file')}; use the brokers' clusterSecretFile. With tlsMode=enforcing, also give a node certificate with --tls-cert and --tls-key`,
      { cause: error },
    );
  } finally {
    admin.close();
  }
}

/** Returns the options with which a producer or a consumer connects. */
export async function clientOptionsOf(options: ParsedOptions): Promise<ClientOptions> {
  return { ...securityOf(options), endpoints: await endpointsOf(options) };
}

/** Returns the brokers from `--endpoints`, or else those registered with the NameServers. */
export async function endpointsOf(options: ParsedOptions): Promise<string> {
  const addresses = addressesOf(options);
  if ('endpoints' in addresses) return addresses.endpoints;
  const groups = await withAdmin(options, (admin) => admin.brokerGroups.list({ bestEffort: true }));
  return groups
    .filter(({ isDown }) => !isDown)
    .flatMap(({ replicas }) => replicas.map(({ grpcAddress }) => grpcAddress))
    .filter((address) => address !== '')
    .join(';');
}
