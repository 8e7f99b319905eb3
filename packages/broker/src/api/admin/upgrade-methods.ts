import { checkFormatVersion, MqError, type Clock } from '@raftmq/base';
import { type adminProto, type RawMethod } from '@raftmq/rpc';
import { type PeerCalls } from '../../cluster/peers/peer-calls.js';
import { formatsOfOthers } from '../../cluster/peers/replica-formats.js';
import { type GroupFormat } from '../../leader/metadata/group-format.js';
import { type ApiServices } from '../common/services.js';
import { adminContext, asResult, atLeader } from './admin-method.js';

const MARK_TIMEOUT_MS = 5_000;
const MARK_POLL_MS = 50;

/** What finalizing an upgrade needs from the broker. */
export interface UpgradeSource {
  readonly brokerGroup: string;
  readonly format: Pick<GroupFormat, 'version' | 'raise'>;
  readonly hasJoined: () => boolean;
  /** The node IDs of all members, including learners and slaves. */
  readonly members: () => readonly number[];
  /** The format version that this replica's data directory is marked with. */
  readonly dataFormatVersion: () => number;
  readonly peers: Pick<PeerCalls, 'nodeId' | 'askOthers'>;
  readonly clock: Clock;
}

/** The methods of `raftmq.admin.v1.Admin` for upgrades. */
export function upgradeMethods(services: ApiServices, source: UpgradeSource): readonly RawMethod[] {
  return [
    atLeader(adminContext(services), 'FinalizeUpgrade', asResult, (request) =>
      finalize(source, request),
    ),
  ];
}

/**
 * Raises the format version of this broker group, and waits until every replica has marked its data
 * directory. Every replica must be running, because only a running one shows which build it has.
 */
async function finalize(
  source: UpgradeSource,
  { formatVersion, dryRun }: adminProto.FinalizeUpgradeRequest,
): Promise<void> {
  const { brokerGroup, format, peers, clock } = source;
  checkFormatVersion('the request', formatVersion);
  const others = (): readonly number[] => source.members().filter((id) => id !== peers.nodeId);
  if (formatVersion > format.version) {
    if (!source.hasJoined())
      throw refused(
        `broker group ${brokerGroup} has not joined its cluster yet; see "raftmq doctor"`,
      );
    const replicas = await formatsOfOthers(peers);
    for (const id of others()) {
      const replica = replicas.find(({ nodeId }) => nodeId === id);
      if (replica === undefined)
        throw refused(
          `replica ${id} of ${brokerGroup} does not respond to its leader; start it, or remove it with "raftmq raft remove"`,
        );
      if (replica.formatVersionMax < formatVersion)
        throw refused(
          `replica ${id} of ${brokerGroup} reads format versions up to ${replica.formatVersionMax}; upgrade it`,
        );
    }
  }
  if (dryRun) return;
  await format.raise(formatVersion);
  for (const untilMs = clock.monotonicMs() + MARK_TIMEOUT_MS; ;) {
    const marked = (await formatsOfOthers(peers)).filter(
      (one) => one.dataFormatVersion >= formatVersion,
    );
    const missing = others().filter((id) => !marked.some(({ nodeId }) => nodeId === id));
    if (source.dataFormatVersion() < formatVersion) missing.push(peers.nodeId);
    if (missing.length === 0) return;
    if (clock.monotonicMs() > untilMs)
      throw new MqError(
        'REQUEST_TIMEOUT',
        `${brokerGroup} has format version ${formatVersion} now, but replica ${missing.join(', ')} has not applied the change yet; do not start an older version there`,
      );
    await new Promise<void>((resolve) => clock.setTimer(MARK_POLL_MS, resolve));
  }
}

function refused(reason: string): MqError {
  return new MqError('PRECONDITION_FAILED', `cannot finalize the upgrade: ${reason}`);
}
