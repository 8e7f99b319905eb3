import { type peerProto } from '@raftmq/rpc';
import { Slicer, type CancelTimer, type Clock, PeriodicTask } from '@raftmq/base';
import { type MessagingService } from '../../leader/messaging-service.js';
import { type ClientRegistry } from '../clients/client-registry.js';
import { type PeerCalls } from './peer-calls.js';
import {
  GATHER_MS,
  REQUEST_TIMEOUT_MS,
  SILENT_MS,
  SWEEP_INTERVAL_MS,
} from '../../leader/consumers/timings.js';

export type RemotingGroupsReport = peerProto.NoteRemotingGroupsRequest;

export interface RemotingMembershipOptions {
  readonly peers: Pick<PeerCalls, 'nodeId' | 'askOthers'>;
  readonly clock: Clock;
  /** Whether routes name one address for all replicas. Nothing is reported otherwise. */
  readonly isAddressShared: () => boolean;
  readonly messaging: Pick<MessagingService, 'division'>;
  readonly registry: Pick<ClientRegistry, 'remoting'>;
}

/**
 * Exchanges between replicas which consumer groups have remoting members. A consumer sends
 * heartbeats to every address in its route, so with one address per broker group, only one replica
 * sees it join or leave.
 *
 * Reports are best effort. If one is lost, clients still rebalance every 20 s by themselves.
 */
export class RemotingMembership {
  readonly #options: RemotingMembershipOptions;
  readonly #local = new Set<string>();
  readonly #changed = new Set<string>();
  readonly #others = new Map<number, { groups: ReadonlySet<string>; cancel: CancelTimer }>();
  readonly #reports: PeriodicTask;

  constructor(options: RemotingMembershipOptions) {
    this.#options = options;
    this.#reports = new PeriodicTask({
      clock: options.clock,
      intervalMs: () =>
        this.#local.size > 0 && options.isAddressShared() ? SWEEP_INTERVAL_MS : Infinity,
      run: () => this.#report(),
    });
    this.#reports.start(Infinity);
  }

  /** Call when a group's members at this replica have changed, or must rebalance. */
  changed(group: string, hasLocalMembers: boolean): void {
    if (hasLocalMembers) this.#local.add(group);
    else this.#local.delete(group);
    this.#update(group);
    if (!this.#options.isAddressShared()) return;
    this.#reports.wake(GATHER_MS);
    this.#changed.add(group);
  }

  /** Handles the report of another replica. */
  take({ nodeId, groups, changed }: RemotingGroupsReport): void {
    if (!this.#reports.isStarted) return;
    const before = this.#others.get(nodeId);
    const after = new Set(groups);
    before?.cancel();
    this.#others.delete(nodeId);
    if (after.size > 0) {
      const expire = (): void => this.take({ nodeId, groups: [], changed: [] });
      const cancel = this.#options.clock.setTimer(SILENT_MS, expire);
      this.#others.set(nodeId, { groups: after, cancel });
    }
    const joined = groups.filter((group) => before?.groups.has(group) !== true);
    const left = [...(before?.groups ?? [])].filter((group) => !after.has(group));
    const affected = [...new Set([...changed, ...joined, ...left])];
    void new Slicer(this.#options.clock, 'clients').each(affected, (group) => {
      this.#update(group);
      this.#options.registry.remoting.rebalance(group);
    });
  }

  close(): void {
    this.#reports.stop();
    for (const { cancel } of this.#others.values()) cancel();
  }

  #update(group: string): void {
    const hasRemoteMembers = [...this.#others.values()].some(({ groups }) => groups.has(group));
    this.#options.messaging.division.setRemoting(group, this.#local.has(group) || hasRemoteMembers);
  }

  #report(): void {
    const { peers } = this.#options;
    const report = { nodeId: peers.nodeId, groups: [...this.#local], changed: [...this.#changed] };
    this.#changed.clear();
    void peers.askOthers('NoteRemotingGroups', report, REQUEST_TIMEOUT_MS);
  }
}
