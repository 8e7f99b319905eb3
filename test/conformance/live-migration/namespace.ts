import { execFileSync } from 'node:child_process';
import { workIsolated } from '../../bench/peers/isolated.js';
import { NEW_HOSTS } from './new-cluster.js';
import { OLD_HOSTS } from './old-cluster.js';

/** Like `workIsolated`, with the hosts of both clusters, and a home directory for contexts. */
export function workWithHosts(work: () => Promise<unknown>): void {
  workIsolated(() => {
    for (const host of [...OLD_HOSTS, ...NEW_HOSTS])
      execFileSync('ip', ['address', 'add', `${host}/32`, 'dev', 'lo']);
    process.env['XDG_CONFIG_HOME'] = process.cwd();
    return work();
  });
}
