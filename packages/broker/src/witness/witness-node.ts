/*
 * The process of a witness (`docs/internals/adr/0106-witness.md`): its data directory, its Raft port
 * and its metrics port. It has no log, serves no clients, and does not register at a NameServer.
 */
import { randomBytes } from 'node:crypto';
import { checkWitnessAccess, WitnessKey } from '@raftmq/auth';
import {
  counter,
  createMetricsRegistry,
  createPrng,
  exposeMetrics,
  FORMAT_VERSION_MAX,
  FORMAT_VERSION_MIN,
  gauge,
  Lifecycle,
  lockDataDirectory,
  MqError,
  nodeDisk,
  ObservabilityServer,
  systemClock as clock,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { createIdentity, readIdentity, storedNodeId } from '@raftmq/broker-store';
import { FileWitnessStore, PeerRegistry, TcpTransport, WitnessDriver } from '@raftmq/raft';
import { checkTlsSettings, NodeTls } from '@raftmq/rpc';
import { FailoverCheck } from '../cluster/replicas/failover-check.js';
import { machineOf, WITNESS_ON } from '../cluster/replicas/witness-watch.js';
import { HANGING_MS } from '../maintenance/health/disk-findings.js';
import { WitnessCopyGuard } from './copy-guard.js';
import { readWitnessGuard } from './hello-guard.js';
import { quorumEndpoints } from './quorum-endpoints.js';
import { witnessReports } from './report.js';
import { type WitnessSettings } from './settings.js';

/** Only a hanging disk delays a stop. */
const STOP_TIMEOUT_MS = 3_000;

export interface WitnessNodeOptions {
  readonly settings: WitnessSettings;
  /** The metrics port was not configured, so the next free port may be used. */
  readonly anyMetricsPort: boolean;
  readonly logger: Logger;
  /** A write or sync has failed; the process must exit. */
  readonly onFatal: (error: unknown) => void;
  /** The witness was removed from its broker group. */
  readonly onDismissed: (reason: string) => void;
}

/** A running witness. */
export interface WitnessNode {
  readonly raftPort: number;
  readonly metricsPort: number;
  stop(): Promise<void>;
}

/**
 * Opens the data directory and the ports. After a failure, nothing stays open.
 * @throws MqError CONFIG_INVALID, DATA_DIRECTORY_LOCKED, DATA_DIRECTORY_MISMATCH, LOG_CORRUPTED, DISK_FAILED
 */
export async function startWitness(options: WitnessNodeOptions): Promise<WitnessNode> {
  const lifecycle = new Lifecycle(options.logger);
  const stop = (): Promise<void> => lifecycle.close(STOP_TIMEOUT_MS);
  try {
    return { ...(await open(options, lifecycle)), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** @throws MqError CONFIG_INVALID if the settings conflict, or the key file is unusable */
export function checkWitnessSettings(settings: WitnessSettings): void {
  checkWitnessAccess(settings);
  checkTlsSettings(settings, true);
  if (settings.witnessKeyFile !== '') WitnessKey.read(settings.witnessKeyFile, settings);
}

async function open(
  options: WitnessNodeOptions,
  lifecycle: Lifecycle,
): Promise<Omit<WitnessNode, 'stop'>> {
  const { settings, logger, onFatal, onDismissed } = options;
  const { cluster, brokerGroup: group, nodeId, host } = settings;
  checkWitnessSettings(settings);
  const guardWith = readWitnessGuard(settings, logger);
  const tls = new NodeTls({
    settings,
    fallback: { selfSignedDirectory: null },
    brokerGroup: group,
    isWitness: true,
    logger,
    clock,
  });
  lifecycle.opened('TLS files', () => tls.close());
  await tls.open();
  const { store, record, peerRegistry } = await openData(options, lifecycle);
  const copyGuard = await WitnessCopyGuard.open(settings, logger);
  lifecycle.opened('host record', () => copyGuard.close());
  const transport: TcpTransport = new TcpTransport({
    cluster,
    group,
    nodeId,
    peerRegistry,
    hasLog: () => false,
    host,
    port: settings.raftPort,
    peers: new Map(),
    versions: () => ({ min: FORMAT_VERSION_MIN, max: FORMAT_VERSION_MAX }),
    clientAddress: () => WITNESS_ON + machineOf(settings),
    guard: guardWith(copyGuard),
    tls: tls.port('raft'),
    connect: () => tls.outgoing?.dial,
    onDismissed,
    reporter: () => Promise.resolve(JSON.stringify(reports.own())),
    logger,
  });
  const driver = new WitnessDriver({
    id: nodeId,
    config: settings,
    record,
    store,
    replicaState: peerRegistry,
    transport,
    clock,
    random: createPrng(randomBytes(6).readUIntBE(0, 6)),
    logger,
    onFatal,
  });
  const reports = witnessReports(nodeId, driver, { transport, clock });
  lifecycle.opened('raft', () => driver.stop());
  await driver.start();
  const { task } = new FailoverCheck({ reports, driver, lagEntriesMax: Infinity, clock });
  task.start();
  lifecycle.opened('failover check', () => task.stop());
  const registry = createMetricsRegistry();
  const observability = new ObservabilityServer({
    host,
    port: settings.metricsPort,
    orNext: options.anyMetricsPort,
    registry,
    notReady: () => notReady(driver),
    endpoints: quorumEndpoints(reports),
    tls: tls.port('metrics'),
    logger,
  });
  exposeMetrics(registry, [
    ...witnessMetrics(driver),
    ...tls.metrics(),
    transport.portMetric(),
    ...observability.metrics(),
  ]);
  await observability.start();
  lifecycle.opened('metrics port', () => observability.close());
  return { raftPort: transport.port, metricsPort: observability.port };
}

async function openData({ settings, logger, onFatal }: WitnessNodeOptions, lifecycle: Lifecycle) {
  const { dataDir, cluster, brokerGroup: group, nodeId } = settings;
  const lock = await lockDataDirectory(dataDir);
  lifecycle.opened('data directory lock', () => lock.release());
  if (await nodeDisk.exists(`${dataDir}/commitlog`))
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDir} is the data directory of a broker; give the witness a directory of its own`,
    );
  const storedId = await storedNodeId(nodeDisk, dataDir);
  if (storedId !== null && storedId !== nodeId)
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${dataDir} belongs to witness ${storedId}, and nodeId is ${nodeId}; correct nodeId, or give the new witness an empty data directory`,
    );
  const expected = { cluster, group, nodeId };
  const known = await readIdentity(nodeDisk, dataDir, expected);
  const place = { disk: nodeDisk, directory: `${dataDir}/raft`, logger, mustExist: known !== null };
  const store = new FileWitnessStore(place);
  lifecycle.opened('record', () => store.close());
  const record = await store.load();
  const peerRegistry = await PeerRegistry.open({
    ...place,
    peers: [],
    joins: true,
    incarnation: () => identity.incarnation,
    session: randomBytes(8).toString('hex'),
    onFailure: onFatal,
  });
  lifecycle.opened('peer registry', () => peerRegistry.close());
  const identity = known ?? (await createIdentity(nodeDisk, dataDir, expected, clock.wallMs()));
  return { store, record, peerRegistry };
}

function notReady(driver: WitnessDriver): string[] {
  const { participates, leaderId, diskWaitMs } = driver.status();
  if (diskWaitMs >= HANGING_MS) return ['the disk of the witness hangs'];
  if (!participates) return ['the witness waits for "raftmq raft add", or for both replicas'];
  return leaderId === null ? ['the witness has no contact with a leader'] : [];
}

function witnessMetrics(driver: WitnessDriver): ProbedMetric[] {
  return [
    gauge(
      'raftmq_witness_sole_replica',
      'The node ID of the only replica that has the newest messages; -1 if both have them.',
      () => driver.status().mark.soleId ?? -1,
    ),
    counter(
      'raftmq_witness_saves_total',
      'Records that the witness has written: for its admission, for votes, and when a sole copy begins or ends.',
      () => driver.status().saves,
    ),
  ];
}
