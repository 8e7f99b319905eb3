import { type Prng } from '@raftmq/base';
import { Administrator } from '../broker/administrator.js';
import { type BrokerNode } from '../broker/client-network.js';
import { SimClient, type ClientTools } from '../broker/clients.js';
import { type Member } from './group-links.js';

/** An administrator that sends each call to a random broker group. */
export class ClusterAdministrator extends Administrator {
  readonly #members: readonly Member[];
  readonly #choice: Prng;

  constructor(tools: ClientTools, members: readonly Member[]) {
    super('administrator', tools);
    this.#members = members;
    this.#choice = this.random.fork('choice');
  }

  protected override get nodes(): readonly BrokerNode[] {
    return this.#choice.pick(this.#members).nodes;
  }
}

/** Creates, resizes and deletes unused topics and consumer groups at random broker groups. */
export class MetadataChurnClient extends SimClient {
  readonly #members: readonly Member[];

  constructor(tools: ClientTools, members: readonly Member[]) {
    super('passing names', tools);
    this.#members = members;
  }

  protected override get nodes(): readonly BrokerNode[] {
    return this.random.pick(this.#members).nodes;
  }

  protected override async run(): Promise<void> {
    while (!this.stopping) {
      await this.pause(this.tools.scenario.unitMs);
      const number = this.random.integer(0, 3);
      const name = `passing-${number}`;
      // FIFO topics also have a list of their owning broker groups.
      const type = number % 2 === 0 ? 'NORMAL' : 'FIFO';
      const isTopic = this.random.withProbability(0.6);
      const isGone = this.random.withProbability(0.4);
      const queues = this.random.integer(1, 4);
      const maxAttempts = this.random.integer(1, 16);
      await this.call({
        label: `${isGone ? 'delete' : 'put'} ${isTopic ? 'topic' : 'group'} ${name}`,
        run: ({ metadata }) => {
          if (isTopic && isGone) return metadata.deleteTopic(name);
          if (isGone) return metadata.deleteGroup(name);
          if (isTopic) return metadata.putTopic({ name, type, queues, permission: 6 });
          return metadata.putGroup({ name, fifo: maxAttempts > 8, maxAttempts });
        },
      });
    }
  }
}
