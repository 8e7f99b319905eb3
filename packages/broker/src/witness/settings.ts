import { accessSettings } from '@raftmq/auth';
import { count, logSettings, text, type SettingsOf } from '@raftmq/base';
import { raftCoreSettings } from '@raftmq/raft';
import { tlsSettings } from '@raftmq/rpc';
import { nodeSettings } from '../config/node-settings.js';

const { cluster, brokerGroup, host } = nodeSettings;
const { trustUnsignedBrokers } = accessSettings;

/** All settings of a witness. */
export const witnessSettings = {
  cluster,
  brokerGroup,
  nodeId: count({
    default: 2,
    min: 0,
    max: 31,
    doc: 'Number of this witness in its broker group. It must differ from those of the replicas.',
  }),
  dataDir: text({
    default: 'raftmq-witness',
    doc: 'Data directory of this witness. It holds a few kilobytes, which must survive a restart.',
  }),
  machineName: text({
    default: '',
    doc: 'The machine that this witness runs on, which "raftmq doctor" compares with those of the replicas. Empty = the host name.',
  }),
  host,
  raftPort: count({
    default: 10_922,
    min: 0,
    max: 65_535,
    doc: 'Port for the two replicas. 0 = any free port, which the ready line reports.',
  }),
  metricsPort: count({
    default: 5556,
    min: 0,
    max: 65_535,
    doc: 'HTTP port of /metrics, /livez, /readyz and /stopz. 0 = any. Not set: 5556, or the next free one.',
  }),
  ...raftCoreSettings,
  witnessKeyFile: text({
    default: '',
    doc: 'File with the key of this witness, which "raftmq init witness" writes. It is valid only for voting with this cluster, brokerGroup and nodeId.',
  }),
  clusterSecretFile: text({
    default: '',
    doc: 'Instead of witnessKeyFile, for replicas of a version without witness keys. The cluster secret gives this machine all permissions.',
  }),
  trustUnsignedBrokers,
  ...tlsSettings,
  ...logSettings,
} as const;

export type WitnessSettings = SettingsOf<typeof witnessSettings>;
