import { errorText, isMqError } from '@raftmq/base';
import { type GroupRecovery } from '@raftmq/broker/internal';
import { planRecovery, type Recovery, type RecoveryPlan } from '@raftmq/protocol';
import { type NodeId } from '@raftmq/raft';
import { type World } from '../world.js';
import { type SimNode } from './node.js';

/** Longer than the two rounds of reports in a recovery. */
const CALL_TIMEOUT_MS = 5_000;

/** Starts a member for which the plan waits, and returns false if that is impossible. */
type Start = (id: NodeId) => boolean;

/** The calls of `raftmq raft recover`, to the production `GroupRecovery` of each replica. */
export class RecoveryTool {
  readonly #world: World;
  readonly #onApply: (leader: SimNode, recovery: Recovery) => void;
  #isFollowing = false;

  /** @param onApply called right before a replica is asked to apply a recovery */
  constructor(world: World, onApply: (leader: SimNode, recovery: Recovery) => void) {
    this.#world = world;
    this.#onApply = onApply;
  }

  /** Takes the next step of the plan in the background, unless the previous one is in progress. */
  follow(nodes: readonly SimNode[], start: Start): void {
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    const step = async (): Promise<void> => {
      const plan = await this.assess(nodes);
      const recovery = plan === null ? null : neededRecovery(plan, start);
      if (recovery !== null) await this.apply(nodes, recovery);
      this.#isFollowing = false;
    };
    step().catch((error: unknown) => this.#world.report('no-crash', errorText(error)));
  }

  /** The plan according to these replicas; null if none responds. */
  async assess(nodes: readonly SimNode[]): Promise<RecoveryPlan | null> {
    const calls = nodes.map((node) => this.#call(node, (recovery) => recovery.survey()));
    const surveys = (await Promise.all(calls)).flatMap((survey) => survey ?? []);
    if (surveys.length === 0) return null;
    // A replica's own report replaces the copies that its peers have forwarded.
    const reports = [
      ...surveys.flatMap((one) => one.reports),
      ...surveys.map((one) => one.reports[0]!),
    ];
    const plan = planRecovery(
      [...new Map(reports.map((report) => [report.nodeId, report])).values()],
      surveys.flatMap(({ listing }) => listing?.nodeIds ?? []),
    );
    if (plan.verdict !== 'led') this.#world.note(null, `plan ${JSON.stringify(plan)}`);
    return plan;
  }

  /** @returns false if the leader of the recovery has refused it, or has not responded */
  async apply(nodes: readonly SimNode[], recovery: Recovery): Promise<boolean> {
    const leader = nodes.find(({ id }) => id === recovery.leaderId);
    if (leader === undefined) return false;
    const applied = await this.#call(leader, (group) => {
      this.#world.note(leader.id, `is asked to recover: ${recovery.id}`);
      this.#onApply(leader, recovery);
      return group.apply(recovery.id);
    });
    return applied !== null;
  }

  #call<T>(node: SimNode, call: (recovery: GroupRecovery) => Promise<T>): Promise<T | null> {
    const world = this.#world;
    const { simProcess } = node;
    if (simProcess === null) return Promise.resolve(null);
    return new Promise((resolve) => {
      const endMs = world.nowMs + CALL_TIMEOUT_MS;
      const watch = (): void => {
        if (!simProcess.alive || world.nowMs >= endMs) resolve(null);
        else timer = world.schedule(CALL_TIMEOUT_MS / 50, null, 'timer', watch);
      };
      let timer = world.schedule(0, null, 'timer', watch);
      const end = (result: T | null): void => {
        timer.run = null;
        resolve(result);
      };
      world.schedule(0, simProcess, 'admin call', () => {
        if (node.recovery === null) return end(null);
        call(node.recovery).then(end, (error: unknown) => {
          // A replica reports its own disk errors.
          if (isMqError(error)) world.note(node.id, `refuses: ${error.message}`);
          else world.report('no-crash', `n${node.id}: ${errorText(error)}`);
          end(null);
        });
      });
    });
  }
}

/** Starts the members for which the plan waits. Returns its recovery only if none can start. */
export function neededRecovery(plan: RecoveryPlan, start: Start): Recovery | null {
  const started = plan.verdict === 'wait' ? plan.memberIds.filter(start) : [];
  return started.length === 0 ? plan.recovery : null;
}
