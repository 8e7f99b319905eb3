import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { AdminClient } from '@raftmq/client';
import { CLIENTS } from '../clients/sdk.js';
import { WORKLOADS, type NodeState } from '../history/events.js';
import { nowMs } from '../util/time.js';
import { guaranteesOf, RaftMqCluster } from './raftmq-cluster.js';
import { type Server, type Environment } from '../machines/server.js';
import { type Target } from './target.js';

/**
 * A broker group of RaftMQ that runs already.
 * @param control a shell command that takes a verb and `GROUP-ID`, as `docker compose` does
 */
export function externalTarget(endpoints: string, group: string, control: string): Target {
  return {
    name: 'cluster',
    title: `RaftMQ, ${group} at ${endpoints}`,
    // No power is cut, so it is the same with either flushDiskType. A loss by brokerRole ASYNC is a failure.
    guarantees: guaranteesOf('SYNC_FLUSH'),
    hasDefiniteErrors: true,
    capabilities: ['kill', 'stop', 'pause', 'transfer'],
    workloads: WORKLOADS,
    clients: CLIENTS,
    async open(env) {
      const admin = new AdminClient({ endpoints });
      const groups = await admin.groups().finally(() => admin.close());
      const found = groups.find((one) => one.group === group)?.replicas ?? [];
      if (found.length < 3)
        throw new Error(
          `${found.length} replicas of ${group} are up, and it takes 3; --broker-group may be ${groups.map((one) => one.group).join(', ')}`,
        );
      const replicas = found.map(({ nodeId: id, grpcAddress: address }) => ({
        id,
        address,
        server: controlled(env, `${group}-${id}`, control),
      }));
      return new RaftMqCluster(group, replicas, []);
    },
  };
}

function controlled({ history, timeoutMs }: Environment, name: string, control: string): Server {
  let state: NodeState['state'] = 'up';
  const note = (): void => history.add({ op: 'node', atMs: nowMs(), node: name, state });
  const change = (verb: string, to: typeof state) => async (): Promise<void> => {
    if (state === to) return;
    await promisify(execFile)('sh', ['-c', `${control} "$@"`, 'sh', verb, name], {
      timeout: timeoutMs,
    });
    state = to;
    note();
  };
  note();
  return {
    name,
    start: change('start', 'up'),
    kill: change('kill', 'down'),
    stop: change('stop', 'down'),
    pause: change('pause', 'paused'),
    resume: change('unpause', 'up'),
  };
}
