import { isMqError, MqError } from '@raftmq/base';
import { type MemberReport, type Recovery, type RecoveryAssessment } from '@raftmq/client';
import { lossOf, membersText } from '@raftmq/protocol';
import { type Command, JSON_OPTION, printJson } from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { timeText } from '../message-text.js';
import { counted, table } from '../output.js';

const SECRET_FLAG = 'cluster-secret-file';
const STAGES = {
  starting: 'waiting for the new leader to open its data',
  'catching-up': 'waiting for the other members to catch up',
};

/** `raftmq raft recover`. */
export const raftRecoverCommand: Command = {
  positionals: ['BROKER_GROUP'],
  measures: true,
  options: {
    'dry-run': { doc: 'only show the members and the plan' },
    ...YES_OPTION,
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'First start every member that can still run, with an empty data directory if its disk is lost. Members that are down are removed from the broker group.',
    `It needs the cluster secret, from --${SECRET_FLAG} or RAFTMQ_CLUSTER_SECRET_FILE. If it is interrupted, run it again.`,
    'It changes nothing in a broker group that has a leader, or can elect one. The exit code is 1 if the broker group needs something other than a recovery.',
  ],
  run: ({ positionals: [brokerGroup = ''], options: given, output, variables }) => {
    const file = given.text(SECRET_FLAG) || variables['RAFTMQ_CLUSTER_SECRET_FILE'];
    const options = file ? given.with({ [SECRET_FLAG]: file }) : given;
    const isJson = options.flag('json');
    const print = (lines: readonly string[]): void => {
      if (!isJson) for (const line of lines) output.data(line);
    };
    return withAdmin(options, async ({ replicas }) => {
      const assessed = replicas.assess({ brokerGroup });
      // The usual advice, to grant a permission, needs a leader.
      const plan = await (file ? assessed : assessed.catch(explainRefusal));
      const { verdict, recovery } = plan;
      print(verdict === 'led' ? outcomeLines(plan, null) : planLines(plan));
      if (recovery === null || options.flag('dry-run')) {
        if (isJson) printJson(output, { ...plan, recovered: false });
        return recovery !== null || verdict === 'led' ? 0 : 1;
      }
      await confirm({ options, output }, `recover ${brokerGroup}`, () =>
        isJson ? [lossOf(recovery)] : [],
      );
      let noted = '';
      const onProgress = (stage: keyof typeof STAGES): void => {
        if (stage !== noted) output.note(STAGES[(noted = stage)]);
      };
      const outcome = await replicas
        .recover({ brokerGroup, recovery, onProgress })
        .catch(explainRefusal);
      if (isJson) printJson(output, { ...outcome, recovery, recovered: true });
      print(['', ...outcomeLines(outcome, recovery, plan.reports)]);
      return outcome.verdict === 'led' ? 0 : 1;
    });
  },
};

function explainRefusal(error: unknown): never {
  if (!isMqError(error) || error.code !== 'UNAUTHORIZED') throw error;
  throw new MqError(
    'UNAUTHORIZED',
    `nothing was changed: a recovery needs the cluster secret. Add --${SECRET_FLAG} with the file of the brokers' clusterSecretFile; with tlsMode=enforcing, also --tls-cert and --tls-key with a broker's certificate`,
    { cause: error },
  );
}

function planLines(plan: RecoveryAssessment): string[] {
  const { brokerGroup, verdict, memberIds, reason, remedy, reports, recovery } = plan;
  const heads = ['ID', 'MEMBER', 'LAST', 'STORED', 'CONNECTED TO', 'STATE'];
  const lines = [
    `${brokerGroup} has no leader: ${reason}.`,
    '',
    ...table(heads, reports.map(rowOf)),
    '',
  ];
  if (recovery === null) return [...lines, `Nothing to recover. To do: ${remedy}.`];
  const { leaderId, followerIds, slaveId, excludedIds, discardedIds, lastIndex } = recovery;
  const steps = [
    `Replica ${leaderId} becomes the leader, with its log through entry ${lastIndex}.`,
    followerIds.length > 0 && `It brings ${membersText(followerIds)} up to date.`,
    slaveId >= 0 && `Replica ${slaveId} becomes its slave, and keeps its earlier data aside.`,
    discardedIds.length > 0 &&
      `The later entries of ${membersText(discardedIds)} cannot be served, and are kept in the directory "superseded".`,
    excludedIds.length > 0 &&
      `It removes ${membersText(excludedIds)} for good. A removed replica that returns stops, and keeps its data.`,
    `Loss: ${lossOf(recovery)}.`,
  ];
  const better = `Better: start ${membersText(memberIds)} first, with an empty data directory only if the disk is lost.`;
  return [
    ...lines,
    ...(verdict === 'wait' ? [better, '', 'Otherwise:'] : ['Plan:']),
    ...steps.flatMap((step) => (step === false ? [] : `  - ${step}`)),
  ];
}

function rowOf(report: MemberReport): (string | number)[] {
  const { nodeId, isWitness, lastIndex, lastStoredAtMs, connectedIds } = report;
  const log = lastIndex === 0 ? ['-', '-'] : [lastIndex, timeText(lastStoredAtMs)];
  const connected = [...connectedIds].sort((a, b) => a - b).join(', ') || 'none';
  const state = flawsOf(report).join('; ') || 'intact';
  return [nodeId, isWitness ? 'witness' : 'replica', ...log, connected, state];
}

function flawsOf(report: MemberReport): string[] {
  const { isWitness, recovery, lastIndex, stateIndex, soleId, missingArchiveFiles } = report;
  const unadmitted = lastIndex > 0 ? 'on a copy, or being rebuilt' : 'empty';
  const flaws = [
    recovery === 'lost-disk' && `${isWitness ? 'new, or on a copy' : unadmitted}: does not vote`,
    recovery === 'log-unverified' && 'may have lost the end of its log',
    report.isDamaged && 'its log is damaged',
    report.isHeld && 'a master that may not lead',
    stateIndex < 0 && 'needs a snapshot',
    stateIndex > lastIndex && 'its state is ahead of its log',
    missingArchiveFiles > 0 && `lacks ${counted(missingArchiveFiles, 'archive file')}`,
    soleId >= 0 && `names replica ${soleId} as the only copy of the newest messages`,
  ];
  return flaws.filter((flaw) => flaw !== false);
}

/** The state after a recovery, or of a broker group that needs none, and how to restore its redundancy. */
function outcomeLines(
  outcome: RecoveryAssessment,
  recovery: Recovery | null,
  before: readonly MemberReport[] = [],
): string[] {
  const { brokerGroup, verdict, memberIds, reason, remedy, reports } = outcome;
  if (verdict !== 'led')
    return [
      `The recovery is stored, but ${brokerGroup} has no leader: ${reason}. To do: ${remedy}.`,
    ];
  const leaderId = memberIds[0]!;
  const { learners = [], slaveId = -1 } = reports.find(({ nodeId }) => nodeId === leaderId) ?? {};
  const { excludedIds = [] } = recovery ?? {};
  const witnessId = excludedIds.find((id) => before.some((one) => one.witnessId === id));
  const replicaIds = excludedIds.filter((id) => id !== witnessId);
  const lines = [
    recovery === null
      ? `${brokerGroup} has a leader, replica ${leaderId}: there is nothing to recover.`
      : `${brokerGroup} is recovered: replica ${leaderId} is the leader.`,
    learners.length > 0 &&
      `Keep all members running until "raftmq raft status" no longer shows ${membersText(learners)} as a learner.`,
    recovery !== null &&
      slaveId >= 0 &&
      `To restore redundancy, keep replica ${slaveId} running, or start it.`,
    replicaIds.length > 0 &&
      `To restore redundancy, replace ${membersText(replicaIds)}: start each new replica with an empty data directory, an unused nodeId and --join true, and run "raftmq raft add ${brokerGroup} ID@HOST:RAFT_PORT@HOST:GRPC_PORT". With the Helm chart, run "helm upgrade" instead.`,
    witnessId !== undefined &&
      `When two replicas run, replace witness ${witnessId}: run "raftmq init witness" with an unused --node-id, start the witness as it says, with an empty data directory, and run "raftmq raft add ${brokerGroup} ID@HOST:RAFT_PORT@witness". With the Helm chart, run "helm upgrade" instead.`,
    recovery?.isLossless === false &&
      `Have your producers send the messages again that were acknowledged after ${timeText(recovery.lastStoredAtMs)}.`,
  ];
  return lines.filter((line) => line !== false);
}
