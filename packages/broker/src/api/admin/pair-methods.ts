import { type RawMethod } from '@raftmq/rpc';
import { type PairChanges } from '../../cluster/replicas/pair-changes.js';
import { type ApiServices } from '../common/services.js';
import { adminContext, asFailure, DONE, here } from './admin-method.js';

/** The methods of `raftmq.admin.v1.Admin` for master-slave pairs. */
export function pairMethods(services: ApiServices, changes: PairChanges): readonly RawMethod[] {
  return [
    here(adminContext(services), 'PromoteSlave', async (request) => {
      try {
        return { result: DONE, ...(await changes.promote(request)) };
      } catch (error) {
        const result = asFailure(services, 'PromoteSlave', error);
        const nothing = { lastIndex: 0, lastStoredAtMs: 0, logUnverified: false };
        return { result, nodeId: 0, oldMasterId: 0, synchronous: false, ...nothing };
      }
    }),
  ];
}
