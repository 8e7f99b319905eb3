import { type Prng } from '@raftmq/base';
import { type World } from '../world.js';
import { type Deployment, type BrokerScenario } from './broker-scenario.js';
import {
  type BrokerNode,
  type CallOutcome,
  type ClientCall,
  type ClientNetwork,
} from './client-network.js';
import { type BrokerChecker } from '../../model/broker-checker.js';

/** What every simulated client works with. */
export interface ClientTools {
  readonly world: World;
  readonly random: Prng;
  readonly scenario: BrokerScenario;
  readonly network: ClientNetwork;
  readonly watch: BrokerChecker;
  readonly brokerGroup: string;
  readonly nodes: readonly BrokerNode[];
}

/**
 * The last entry that a request sent now must observe. A deposed leader may still respond.
 * @param mayReadSlave whether a slave may respond, which may never have got the last entries
 */
export function visibleIndex(
  nodes: readonly BrokerNode[],
  { oracle }: BrokerChecker,
  mayReadSlave = false,
): number {
  let index = oracle.lastIndex;
  for (const { role, application } of nodes)
    if ((role.writable || mayReadSlave) && application !== null)
      index = Math.min(index, application.appliedIndex);
  return index;
}

/**
 * The base class of simulated clients: sleeps in virtual time, picks a node, and stops on request.
 */
export abstract class SimClient {
  readonly name: string;
  protected readonly tools: ClientTools;
  protected readonly random: Prng;
  /** Its loop is over. */
  ended = false;
  protected stopping = false;
  #started = false;

  constructor(name: string, tools: ClientTools) {
    this.name = name;
    this.tools = tools;
    this.random = tools.random.fork(name);
  }

  start(): void {
    if (this.#started) return;
    this.#started = true;
    this.run().then(
      () => (this.ended = true),
      (error: unknown) => this.tools.world.report('no-crash', `${this.name}: ${String(error)}`),
    );
  }

  /** Lets the loop end after what it is doing. */
  stop(): void {
    this.stopping = true;
  }

  /** Does not return while an operator keeps the members of a deployment stopped. */
  protected async whileStopped(deployment: Deployment | undefined): Promise<void> {
    deployment?.running.delete(this);
    while (deployment?.isStopped === true && !this.stopping)
      await this.sleep(this.tools.scenario.unitMs / 2);
    if (!this.stopping) deployment?.running.add(this);
  }

  /** The broker group that receives the next call. */
  protected get nodes(): readonly BrokerNode[] {
    return this.tools.nodes;
  }

  protected get visibleIndex(): number {
    return visibleIndex(this.tools.nodes, this.tools.watch);
  }

  protected abstract run(): Promise<void>;

  protected sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.tools.world.schedule(ms, null, this.name, resolve);
    });
  }

  protected pause(meanMs: number): Promise<void> {
    return this.sleep(-meanMs * Math.log(1 - this.random.next()));
  }

  /**
   * Usually calls the leader, as forwarding would. Sometimes, or without a leader, a random node.
   */
  protected call<T>(call: ClientCall<T>): Promise<CallOutcome<T>> {
    const { network } = this.tools;
    const { nodes } = this;
    const leader = nodes.find((node) => node.serving && node.role.role === 'leader');
    const node =
      leader !== undefined && this.random.withProbability(0.9) ? leader : this.random.pick(nodes);
    return network.call(node, call);
  }

  /** Retries until the call succeeds or the client stops. */
  protected async retry<T>(call: ClientCall<T>): Promise<T | null> {
    while (!this.stopping) {
      const outcome = await this.call(call);
      if (outcome.kind === 'ok') return outcome.value;
      await this.pause(this.tools.scenario.unitMs);
    }
    return null;
  }
}
