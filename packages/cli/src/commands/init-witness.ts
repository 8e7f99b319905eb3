import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ClusterSecret, WitnessKey } from '@raftmq/auth';
import { errorText } from '@raftmq/base';
import {
  type Command,
  JSON_OPTION,
  type ParsedOptions,
  printChange,
  UsageError,
} from '../command.js';
import { CA_VALID_DAYS, createKey, Issuer } from '../init/certificates.js';
import { writeFiles } from '../init/cluster-directory.js';
import { type Files } from '../init/host-files.js';
import { checkName, parseNames } from '../init/layout.js';
import { issueForWitness, WITNESS_FILES } from '../init/witness-files.js';

const NODE_ID_MAX = 31;

/** `raftmq init witness`. */
export const initWitnessCommand: Command = {
  positionals: [],
  options: {
    cluster: { value: 'NAME', doc: 'the name of the cluster', default: 'DefaultCluster' },
    'broker-group': { value: 'NAME', doc: 'the broker group of the witness' },
    'node-id': { value: 'ID', doc: 'the node ID of the witness', default: '2' },
    'cluster-secret-file': { value: 'FILE', doc: 'the cluster secret of the brokers' },
    'ca-cert': { value: 'FILE', doc: "the brokers' CA, if they use TLS with each other" },
    'ca-key': { value: 'FILE', doc: 'the key of that CA' },
    'alt-name': {
      value: 'NAME',
      doc: "a name or IP address of the witness's machine, for reading its metrics over TLS",
      multiple: true,
    },
    days: { value: 'N', doc: 'days until the certificate expires', default: '730' },
    out: { value: 'DIR', doc: "the directory to write, which you copy to the witness's machine" },
    ...JSON_OPTION,
  },
  notes: [
    "The files are good only for voting in this broker group. Do not run the command on the witness's machine, which must not have the cluster secret or the CA's key.",
    'Run it again to renew the certificate, and after each change of the cluster secret. It keeps the key of the certificate.',
    'A cluster from "raftmq init" does not need this command.',
  ],
  run: async (context) => {
    const { options } = context;
    const directory = options.required('out');
    const cluster = checkName('cluster', options.text('cluster'));
    const brokerGroup = checkName('broker-group', options.required('broker-group'));
    const nodeId = options.integer('node-id', 0, NODE_ID_MAX);
    const secretFile = options.required('cluster-secret-file');
    const secret = new ClusterSecret(secretFile, read(options, 'cluster-secret-file'));
    const issues = ['ca-cert', 'ca-key', 'alt-name', 'days'].some((name) => options.isGiven(name));
    const files = {
      [WITNESS_FILES.key]: WitnessKey.derive(secret, { cluster, brokerGroup, nodeId }).text,
      ...(issues && (await tlsFiles(options, brokerGroup))),
    };
    writeFiles(directory, files, 'replace');
    const hasTls = existsSync(join(directory, WITNESS_FILES.certificate));
    const command = [
      `raftmq witness --cluster ${cluster} --broker-group ${brokerGroup} --node-id ${nodeId}`,
      `--data-dir /var/lib/raftmq-witness --witness-key-file ${WITNESS_FILES.key}`,
      ...(hasTls
        ? [
            `--tls-mode enforcing --tls-cert-file ${WITNESS_FILES.certificate} --tls-key-file ${WITNESS_FILES.tlsKey}`,
            '--tls-cluster-ca-file ca.crt --tls-cluster-names NAMES',
          ]
        : []),
    ];
    const lines = [
      `Wrote ${Object.keys(files).join(', ')} to ${directory}.`,
      '',
      "Next, copy that directory to the witness's machine, and run in it:",
      `  ${command.join(' \\\n    ')}`,
      ...(hasTls ? ['NAMES is tlsClusterNames of the brokers.'] : []),
    ];
    const change = { directory, files: Object.keys(files), commands: [command.join(' ')] };
    printChange(context, lines.join('\n'), change);
    return 0;
  },
};

async function tlsFiles(options: ParsedOptions, brokerGroup: string): Promise<Files> {
  const authority = { certificate: read(options, 'ca-cert'), key: read(options, 'ca-key') };
  const issuer = new Issuer(authority, options.integer('days', 1, CA_VALID_DAYS));
  const keyFile = join(options.text('out'), WITNESS_FILES.tlsKey);
  // A running witness must never read a certificate with the wrong key.
  const key = existsSync(keyFile) ? readFileSync(keyFile, 'utf8') : createKey();
  const hosts = parseNames('alt-name', options.list('alt-name'));
  return {
    [WITNESS_FILES.tlsKey]: key,
    [WITNESS_FILES.certificate]: await issueForWitness(issuer, key, brokerGroup, hosts),
    // The file of the CA may have its key too.
    'ca.crt': (authority.certificate.match(/-+BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-+/g) ?? [])
      .map((pem) => `${pem}\n`)
      .join(''),
  };
}

function read(options: ParsedOptions, flag: string): string {
  const file = options.required(flag);
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    throw new UsageError(`cannot read --${flag}: ${errorText(error)}`);
  }
}
