/**
 * Ends the error of a node that has lost a file which it cannot repair. That file may be the one that
 * names its peers, so the text covers every topology.
 */
export const REBUILD_ADVICE =
  'Do not delete the data of this node: it may have the only copy of messages. If its broker group ' +
  'has other replicas, move the contents of its data directory away, and start it again (for a ' +
  'master, first run "raftmq raft promote"). If it is the only replica, copy its messages into a ' +
  'running cluster with "raftmq restore topic --from-archive", or restore a backup.';
