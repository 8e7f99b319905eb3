/*
 * `raftmq raft accept-loss`: continues without log entries of which no replica has an intact copy
 * (R41, `docs/internals/adr/0066-accept-loss.md`).
 *
 *   loss-report.ts  what one replica has, and which offsets it would lose
 *   loss-plan.ts    the decision, from the reports of all members
 *
 * It needs no leader. One replica writes the tombstones, and the others fetch them by log repair.
 * If a replica has a copy that fits but cannot be proven, the command accepts that copy instead.
 * Once the log is intact, the same command gives up lost archive files (../../archive/archive-loss.ts).
 */

import { type Logger } from '@raftmq/base';
import { type adminProto, type peerProto, type UnaryHandlers } from '@raftmq/rpc';
import { type PeerCalls } from '../../cluster/peers/peer-calls.js';
import { planLoss, refusal, type ExtentSource, type LossPlan } from './loss-plan.js';
import { logExtent, lossReport, type DamagedReplica, type LossReport } from './loss-report.js';

/** A replica may have to read its whole log for a report. */
const REPORT_TIMEOUT_MS = 120_000;
const RETRY_TIMEOUT_MS = 1_000;

type Loss = Omit<adminProto.AcceptLossResponse, 'result'>;
export type LostFiles = Pick<Loss, 'archiveFiles' | 'queues'>;

export interface LossAcceptanceOptions {
  readonly brokerGroup: string;
  readonly replica: DamagedReplica;
  readonly peers: Pick<PeerCalls, 'nodeId' | 'ask' | 'askOthers'>;
  readonly archiveLoss: { find(): Promise<LostFiles>; accept(loss: LostFiles): Promise<void> };
  readonly logger: Logger;
}

/** Serves `Admin.AcceptLoss`, and the calls that it makes to the other replicas. */
export class LossAcceptance {
  readonly #options: LossAcceptanceOptions;
  #isAccepting = false;

  constructor(options: LossAcceptanceOptions) {
    this.#options = options;
  }

  peerHandlers(): UnaryHandlers<peerProto.Peer> {
    const { replica } = this.#options;
    return {
      GetLogDamage: { unary: () => lossReport(replica) },
      GetLogExtent: { unary: (request) => logExtent(replica.log, request) },
      RetryRepair: {
        unary: () => {
          replica.driver.retryRepair();
          return {};
        },
      },
    };
  }

  /** @throws MqError PRECONDITION_FAILED, saying what to do */
  async accept(request: adminProto.AcceptLossRequest): Promise<Loss> {
    const { brokerGroup, dryRun, entries, archiveFiles, copyTerm } = request;
    const { replica, peers, archiveLoss, logger, brokerGroup: own } = this.#options;
    if (brokerGroup !== own) throw refusal(`this replica belongs to ${own}, not to ${brokerGroup}`);
    if (dryRun) return (await this.#plan()).loss;
    if (this.#isAccepting) throw refusal(`another request is accepting a loss of ${own}`);
    this.#isAccepting = true;
    try {
      const { plan, loss } = await this.#plan();
      const names = loss.archiveFiles.map(({ name }) => name).join();
      if (loss.entries !== entries || loss.copyTerm !== copyTerm || names !== archiveFiles.join())
        throw changed(own);
      if (names !== '') await archiveLoss.accept(loss);
      else if (plan?.nodeId !== peers.nodeId) throw changed(own);
      else if (plan.copy === null) await this.#writeTombstones(plan, loss);
      else {
        logger.error({ ...plan.copy }, 'unproven copy of log entries accepted by an operator');
        replica.driver.acceptCopy(plan.copy);
      }
      return loss;
    } finally {
      this.#isAccepting = false;
    }
  }

  async #plan(): Promise<{ plan: LossPlan | null; loss: Loss }> {
    const { brokerGroup, replica, peers } = this.#options;
    const members = replica.driver.status().members.map(({ id }) => id);
    const { headerlessCount, membership } = replica.log;
    // An entry without a header may have added replicas.
    if (headerlessCount > 0)
      members.push(...replica.peerRegistry.known.filter((id) => !membership?.removed.includes(id)));
    const nodeIds = [...new Set([peers.nodeId, ...members])].sort((a, b) => a - b);
    const reportOf = async (id: number): Promise<[number, LossReport | null]> => [
      id,
      id === peers.nodeId
        ? await lossReport(replica)
        : await peers.ask(id, 'GetLogDamage', {}, REPORT_TIMEOUT_MS),
    ];
    const extentOf: ExtentSource = async (id, request) =>
      id === peers.nodeId
        ? logExtent(replica.log, request)
        : peers.ask(id, 'GetLogExtent', request, REPORT_TIMEOUT_MS);
    const reports = new Map(await Promise.all(nodeIds.map(reportOf)));
    const plan = await planLoss(brokerGroup, reports, extentOf);
    const ranges = plan?.ranges ?? [];
    const names = ranges.map(({ fromIndex, throughIndex }) =>
      fromIndex === throughIndex ? fromIndex : `${fromIndex}-${throughIndex}`,
    );
    const loss = {
      entries: names.join(','),
      ...(plan === null
        ? await this.#options.archiveLoss.find()
        : { queues: plan.queues, archiveFiles: [] }),
      isApplied: ranges.every(({ throughIndex }) => throughIndex <= plan!.appliedIndex),
      hasLostHeaders: plan?.hasLostHeaders ?? false,
      isRebuildingQueues: plan?.isRebuildingQueues ?? false,
      copyTerm: plan?.copy?.lastTerm ?? 0,
      copyNodeId: plan?.copy?.nodeId ?? 0,
      nodeIds,
      writerId: plan?.nodeId ?? peers.nodeId,
    };
    return { plan, loss };
  }

  async #writeTombstones(plan: LossPlan, { entries, queues, isApplied }: Loss): Promise<void> {
    const { brokerGroup, replica, peers, logger } = this.#options;
    const { log, driver } = replica;
    logger.error({ entries, isApplied, queues }, 'loss of log entries accepted by an operator');
    try {
      for (const { fromIndex, throughIndex } of plan.ranges) {
        const range = log.damage.find((one) => one.fromIndex === fromIndex);
        if (range?.throughIndex !== throughIndex || !(await log.acceptLoss(range, plan)))
          throw changed(brokerGroup);
      }
    } finally {
      driver.lossAccepted();
      void peers.askOthers('RetryRepair', {}, RETRY_TIMEOUT_MS);
    }
  }
}

function changed(brokerGroup: string): Error {
  return refusal(
    `the damage of ${brokerGroup} changed while this request ran; run the command again`,
  );
}
