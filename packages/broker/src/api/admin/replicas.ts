import { SUPER_USER, onCluster } from '@raftmq/auth';
import { MqError, FORMAT_VERSION_MAX, formatHostPort, VERSION } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { operations, type AdminServices } from './operation.js';

export const REPLICA_OPERATIONS = operations({
  GetRaftStatus: {
    runsOn: 'replica',
    // Tools find the replicas and the leader with this, as they can at a NameServer.
    permission: ({ withoutDigest }) => (withoutDigest ? [] : [onCluster('Get')]),
    isDiagnostic: true,
    audit: null,
    handle: raftStatus,
  },
  TransferLeadership: {
    permission: () => [onCluster('Update')],
    audit: ({ target }) => ({
      resource: 'Cluster',
      details: { target: target < 0 ? undefined : target },
    }),
    handle: async ({ settings, driver, addresses, archiveSync }, { target }) => {
      if (target !== settings.nodeId && driver.status().slaveId !== null)
        throw new MqError(
          'PRECONDITION_FAILED',
          `${settings.brokerGroup} is a master-slave pair: stop the master, then run "raftmq raft promote ${settings.brokerGroup}"`,
        );
      if (target >= 0 && !addresses.voters.includes(target)) {
        throw new MqError(
          'BAD_REQUEST',
          `replica ${target} is not in this group; its replicas are ${addresses.voters.join(', ')}`,
        );
      }
      if (target === settings.nodeId) return;
      await driver.transferLeadership(
        await archiveSync.copies.checkTarget(target < 0 ? null : target),
      );
    },
  },
  ChangeReplicas: {
    // The leader connects to the address in the request, and sends the whole log there.
    permission: () => [SUPER_USER],
    audit: ({ kind, replica, allowMessageLoss }, response) => ({
      resource: 'Cluster',
      details: {
        change: kind,
        replica,
        allowMessageLoss: allowMessageLoss || undefined,
        stage: response?.stage,
        warning: response?.warning || undefined,
      },
      repeats: 'operation',
    }),
    handle: ({ replicaChanges }, request) => replicaChanges.advance(request),
  },
  PromoteSlave: {
    runsOn: 'replica',
    permission: () => [SUPER_USER],
    outdatedUsersReason: 'the users of a slave are current only while it has a master',
    audit: ({ brokerGroup, allowMessageLoss }, response) => ({
      resource: `BrokerGroup:${brokerGroup}`,
      details: { lastIndex: response?.lastIndex, allowMessageLoss: allowMessageLoss || undefined },
    }),
    handle: ({ pairChanges }, request) => pairChanges.promote(request),
  },
  RecoverGroup: {
    runsOn: 'replica',
    // Without a leader, a replica cannot know whether a user has been deleted.
    permission: 'broker',
    audit: ({ brokerGroup, planId }) => ({
      resource: `BrokerGroup:${brokerGroup}`,
      details: { plan: planId },
    }),
    handle: async ({ settings, recovery }, { brokerGroup, planId }) => {
      if (brokerGroup !== settings.brokerGroup)
        throw new MqError('BAD_REQUEST', `this broker belongs to ${settings.brokerGroup}`);
      await recovery.apply(planId);
    },
  },
  AcceptLoss: {
    runsOn: 'replica',
    permission: () => [SUPER_USER],
    outdatedUsersReason: 'a broker group with a lost entry may be unable to elect a leader',
    audit: ({ brokerGroup, entries, archiveFiles, copyTerm }, response) => ({
      resource: `BrokerGroup:${brokerGroup}`,
      details: {
        entries,
        copyTerm: copyTerm || undefined,
        archiveFiles: archiveFiles.join() || undefined,
        offsets: response?.queues
          .map((one) => `${one.topic}/${one.queueId}:${one.fromOffset}-${one.endOffset - 1}`)
          .join(),
      },
    }),
    handle: ({ losses }, request) => losses.accept(request),
  },
});

async function raftStatus(
  services: AdminServices,
  { withoutDigest, checkStop, calledAddress }: adminProto.RaftStatusRequest,
): Promise<adminProto.RaftStatusResponse> {
  const { settings, driver, state, addresses, stopCheck, faults, archiveSync } = services;
  const stopObstacle = checkStop ? await stopCheck.obstacle() : null;
  const { appliedIndex, hex: digest } = withoutDigest
    ? { appliedIndex: state.appliedIndex, hex: '' }
    : await state.sharedDigest();
  const status = driver.status();
  const replicas = addresses.isInternal(calledAddress)
    ? addresses.forPeers()
    : addresses.forClients();
  return {
    cluster: settings.cluster,
    brokerGroup: settings.brokerGroup,
    nodeId: settings.nodeId,
    role: status.role,
    recovery: status.recovery,
    installedBytes: status.installedBytes === null ? 0 : Math.max(1, status.installedBytes),
    term: status.term,
    leaderId: status.leaderId ?? -1,
    firstIndex: status.firstIndex,
    lastIndex: status.lastIndex,
    // After a restart the commit index lags until the leader sends it; applied implies committed.
    commitIndex: Math.max(status.commitIndex, appliedIndex),
    appliedIndex,
    digest,
    voters: addresses.voters,
    connectedIds: status.peersConnected,
    recovering: status.peers.flatMap(({ id: nodeId, recovery }) =>
      recovery === 'none' ? [] : { nodeId, recovery },
    ),
    replicas: replicas.map(({ nodeId, host, port }) => ({
      nodeId,
      grpcAddress: formatHostPort(host, port),
      raftAddress: addresses.raft(nodeId),
    })),
    storageCondition: faults.condition || archiveSync.condition,
    missingArchiveFiles: archiveSync.missingOrDamaged(),
    isDiskHanging: services.isDiskHanging(),
    heldAddress: services.floating.held,
    stopState: stopCheck.state,
    stopObstacle: stopObstacle ?? '',
    pairMode: status.slaveId === null ? '' : (status.slaveMode ?? ''),
    slaveId: status.slaveId ?? 0,
    witness: status.witness && {
      ...status.witness,
      soleId: status.witness.soleId ?? -1,
      formatVersionMax: services.transport.versionOf(status.witness.id) ?? 0,
    },
    version: VERSION,
    formatVersion: state.tables.shared.formatVersion,
    formatVersionMax: FORMAT_VERSION_MAX,
  };
}
