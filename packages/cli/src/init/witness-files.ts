/* The credentials of a witness, which are good only for voting in its broker group (ADR 0112). */
import { witnessNameOf } from '@raftmq/rpc';
import { type Issuer } from './certificates.js';

/** The names of the files. They differ from those of a broker, which may run on the same host. */
export const WITNESS_FILES = {
  key: 'witness-key',
  certificate: 'witness-tls.crt',
  tlsKey: 'witness-tls.key',
} as const;

/**
 * Issues the certificate of a witness.
 * @param hosts the witness's own, for scrapers of its metrics. With a name that clients use, it could
 *   pose as a broker to them.
 */
export function issueForWitness(
  issuer: Issuer,
  tlsKey: string,
  brokerGroup: string,
  hosts: readonly string[],
): Promise<string> {
  return issuer.issue('witness', tlsKey, [...hosts, witnessNameOf(brokerGroup)]);
}
