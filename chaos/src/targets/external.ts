import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { AdminClient } from '@raftmq/client';
import { GRPC_CLIENTS } from '../clients/sdk.js';
import { WORKLOADS, type NodeState } from '../history/events.js';
import { nowMs } from '../util/time.js';
import { guaranteesOf, RaftMqCluster } from './raftmq-cluster.js';
import { type Server, type Environment } from '../machines/server.js';
import { type Target } from './target.js';

/**
 * A RaftMQ broker group that is already running. RAFTMQ_USER and RAFTMQ_PASSWORD name the user.
 * @param control a shell command that takes a verb and `GROUP-ID`, as `docker compose` does
 */
export function externalTarget(endpoints: string, group: string, control: string): Target {
  const { RAFTMQ_USER: accessKey, RAFTMQ_PASSWORD: secretKey = '' } = process.env;
  const login = { credentials: accessKey ? { accessKey, secretKey } : null };
  return {
    name: 'cluster',
    title: `RaftMQ, ${group} at ${endpoints}`,
    // No power loss is injected, so flushDiskType does not matter. A loss caused by brokerRole
    // ASYNC fails the run.
    guarantees: guaranteesOf('SYNC_FLUSH'),
    hasDefiniteErrors: true,
    capabilities: ['kill', 'stop', 'pause', 'transfer'],
    workloads: WORKLOADS,
    clients: GRPC_CLIENTS,
    async open(env) {
      const admin = new AdminClient({ ...login, endpoints });
      const groups = await admin.brokerGroups
        .list({ bestEffort: true })
        .finally(() => admin.close());
      const found = groups.find((one) => one.name === group)?.replicas ?? [];
      if (found.length < 3)
        throw new Error(
          `broker group ${group} has ${found.length} running replicas, but 3 are required; known broker groups: ${groups.map((one) => one.name).join(', ')}`,
        );
      const replicas = found.map(({ nodeId: id, grpcAddress: address }) => ({
        id,
        address,
        server: controlled(env, `${group}-${id}`, control),
      }));
      return new RaftMqCluster(group, replicas, [], { admin: login, application: login });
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
