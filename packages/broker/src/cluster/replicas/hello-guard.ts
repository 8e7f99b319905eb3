/* How a replica tells its witness from another replica at the Raft port (ADR 0112). */
import { WitnessKey, witnessKeyCommand, type Authorizer, type WitnessName } from '@raftmq/auth';
import { type Logger } from '@raftmq/base';
import { decodeMemberReport } from '@raftmq/protocol';
import { type HelloGuard } from '@raftmq/raft';
import { type CopyGuard } from './copy-guard.js';
import { WITNESS_ON } from './witness-watch.js';

interface ReplicaGuardOptions {
  readonly settings: Omit<WitnessName, 'nodeId'>;
  readonly authorizer: Authorizer;
  readonly copyGuard: Pick<CopyGuard, 'refusalOf'>;
  readonly logger: Logger;
}

/** Warns that a witness has the cluster secret, in its own log or in that of a replica. */
export function warnOfClusterSecret(logger: Logger, witness: WitnessName): void {
  const remedy = `when both replicas and the witness run this version, run "${witnessKeyCommand(witness)}", and give the witness those files instead. In a cluster from "raftmq init", run "raftmq init renew --witness-keys"`;
  logger.warn(
    { witness: witness.nodeId, remedy },
    'witness has the cluster secret, which gives its machine all permissions',
  );
}

/** Signs and verifies the handshakes of a replica. */
export function replicaGuard(options: ReplicaGuardOptions): HelloGuard {
  const { authorizer, copyGuard, logger } = options;
  const { cluster, brokerGroup } = options.settings;
  const { secret } = authorizer;
  const nameOf = (nodeId: number): WitnessName => ({ cluster, brokerGroup, nodeId });
  const keyOf = (nodeId: number): WitnessKey | null =>
    secret && WitnessKey.derive(secret, nameOf(nodeId));
  let warnedSession = '';
  return {
    // Any peer gets both, because a replica with an outdated log does not know which is a witness.
    sign: (text, peer) => ({
      signature: secret?.sign(text, null) ?? '',
      witnessSignature: keyOf(peer)?.sign(text) ?? '',
    }),
    check: ({ from, session, clientAddress, signature, witnessSignature, copyNote }, text, at) => {
      const isWitness = clientAddress.startsWith(WITNESS_ON);
      if (isWitness && session !== warnedSession && secret?.hasSigned(signature, text, null)) {
        warnedSession = session;
        warnOfClusterSecret(logger, nameOf(from));
      }
      if (keyOf(from)?.hasSigned(witnessSignature, text) === true) return 'witness';
      const refusal = authorizer.authorizeHello(at, signature, text);
      if (refusal === null) return copyGuard.refusalOf(copyNote, true) ?? 'replica';
      if (signature !== '' || witnessSignature === '') return refusal;
      const command = witnessKeyCommand(nameOf(from));
      return new Error(`the witness key is wrong or outdated: write it with "${command}"`);
    },
  };
}

/** A witness that reported a log would become a replica in a recovery, and get all messages. */
export function isWitnessReport(json: string): boolean {
  try {
    return decodeMemberReport(json).isWitness;
  } catch {
    return false;
  }
}
