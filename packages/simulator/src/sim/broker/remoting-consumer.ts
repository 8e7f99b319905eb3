import { type SimGroup } from './broker-scenario.js';
import { nextSubscription } from './changing-subscriptions.js';
import { SimClient, type ClientTools } from './clients.js';
import { RemotingListener } from './remoting-listener.js';
import { RemotingPushConsumer } from './remoting-push-consumer.js';
import { type RemotingSession } from './remoting-session.js';

/** A remoting member of a consumer group, whose process is shut down or killed and restarted. */
export class RemotingConsumer extends SimClient {
  /** Null while the process is not running. */
  session: RemotingSession | null = null;
  readonly #group: SimGroup;
  readonly #listener: RemotingListener;

  constructor(name: string, tools: ClientTools, group: SimGroup) {
    super(name, tools);
    this.#group = group;
    this.#listener = new RemotingListener(tools, this.random.fork('listener'), group);
  }

  /** Stops restarting, and stops failing at random. */
  finish(): void {
    this.#listener.wellBehaved = true;
  }

  protected override async run(): Promise<void> {
    const { scenario, watch } = this.tools;
    const { unitMs, remoting } = scenario;
    // A member that starts before its group exists would not get the group's start position.
    while (!this.stopping && !watch.oracle.groups.has(this.#group.config.name))
      await this.sleep(unitMs / 2);
    const { deployment } = this.#group;
    for (let runs = 0; !this.stopping; runs++) {
      if (deployment !== undefined) {
        await this.whileStopped(deployment);
        if (this.stopping) break;
      }
      const deployed = deployment?.subscription;
      const { wellBehaved } = this.#listener;
      const own = nextSubscription(this.tools, this.#group, this.name, this.random, wellBehaved);
      const consumer = new RemotingPushConsumer(
        `${this.name}@${runs}`,
        this.tools,
        own,
        this.#listener,
      );
      this.session = consumer.session;
      const restarts = (): boolean =>
        this.#listener.wellBehaved
          ? own.tags !== this.#group.tags
          : this.random.withProbability(unitMs / remoting!.restartEveryMs);
      const isReplaced = (): boolean =>
        deployment?.isStopped === true || deployment?.subscription !== deployed;
      do await this.sleep(unitMs);
      while (!this.stopping && !isReplaced() && !restarts());
      // A killed member still counts as live when its successor starts.
      const mayLeave = !this.stopping && this.name !== own.steadyMember;
      if (mayLeave && this.random.withProbability(0.5)) consumer.shutDown();
      else consumer.session.close();
      this.session = null;
      if (!this.stopping) await this.pause(unitMs);
    }
    deployment?.running.delete(this);
  }
}
