import { Authorizer, WitnessKey, witnessKeyCommand } from '@raftmq/auth';
import { isWorldReadable, systemClock as clock, type Logger } from '@raftmq/base';
import { type HelloGuard } from '@raftmq/raft';
import { warnOfClusterSecret } from '../cluster/replicas/hello-guard.js';
import { type WitnessCopyGuard } from './copy-guard.js';
import { type WitnessSettings } from './settings.js';

/**
 * Reads the credential of a witness (ADR 0112).
 * @returns how it authenticates its replicas, given the guard against copies
 * @throws MqError CONFIG_INVALID if the key or the cluster secret is unusable
 */
export function readWitnessGuard(
  settings: WitnessSettings,
  logger: Logger,
): (copyGuard: WitnessCopyGuard) => HelloGuard {
  const { witnessKeyFile: file, trustUnsignedBrokers } = settings;
  const authorizer = new Authorizer({ settings, clock, logger });
  const { secret } = authorizer;
  const command = witnessKeyCommand(settings);
  const key =
    file === '' ? secret && WitnessKey.derive(secret, settings) : WitnessKey.read(file, settings);
  if (secret !== null) warnOfClusterSecret(logger, settings);
  if (file !== '' && isWorldReadable(file))
    logger.warn(
      { file, remedy: 'restrict the file with chmod 600' },
      'witness key file is world-readable',
    );
  const refusalOf = (...[hello, text, address]: Parameters<HelloGuard['check']>): Error | null => {
    if (key?.hasSigned(hello.witnessSignature, text) === true) return null;
    // Replicas of earlier builds sign only with the cluster secret.
    if (file === '') return authorizer.authorizeHello(address, hello.signature, text);
    if (trustUnsignedBrokers) return null;
    return new Error(
      hello.witnessSignature === ''
        ? 'this witness has a witness key, and the replica does not use it: upgrade the replica, and give it the cluster secret'
        : `the witness key does not match the cluster secret of the replica: write it with "${command}"`,
    );
  };
  return (copyGuard) => ({
    sign: (text) => ({
      signature: secret?.sign(text, null) ?? '',
      witnessSignature: key?.sign(text) ?? '',
    }),
    check: (hello, text, address) =>
      refusalOf(hello, text, address) ?? copyGuard.refusalOf(hello.copyNote) ?? 'replica',
  });
}
