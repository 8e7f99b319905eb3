/* The combinations of access settings with which a broker, a NameServer or a witness refuses to start. */

import { MqError, type SettingsOf } from '@raftmq/base';
import { AddressRanges } from '@raftmq/rpc';
import { type accessControlSettings, type accessSettings } from './authorizer.js';
import { witnessKeyCommand, type WitnessName } from './witness-key.js';

type NodeSettings = SettingsOf<typeof accessSettings> & { readonly host: string };
type WitnessSettings = WitnessName &
  Pick<NodeSettings, 'host' | 'clusterSecretFile'> & { readonly witnessKeyFile: string };

const CREATE_SECRET =
  'create a file with "openssl rand -hex 32", copy it to all brokers and NameServers, and pass --cluster-secret-file FILE';
const STAY_LOCAL = 'To serve only this machine, pass --host 127.0.0.1.';

/** Whether only this machine can reach a host name or address. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || new AddressRanges(['127.0.0.0/8', '::1']).has(host);
}

/** @throws MqError CONFIG_INVALID */
export function checkNamesrvAccess({ host, clusterSecretFile }: NodeSettings): void {
  if (clusterSecretFile !== '' || isLoopback(host)) return;
  throw new MqError(
    'CONFIG_INVALID',
    `this NameServer would listen on ${host} without a cluster secret, so any host could replace its routes. Set clusterSecretFile: ${CREATE_SECRET}. ${STAY_LOCAL}`,
  );
}

/** @throws MqError CONFIG_INVALID */
export function checkWitnessAccess(settings: WitnessSettings): void {
  const { host, clusterSecretFile, witnessKeyFile } = settings;
  if (clusterSecretFile !== '' && witnessKeyFile !== '')
    throw new MqError(
      'CONFIG_INVALID',
      'a witness with witnessKeyFile needs no cluster secret: remove clusterSecretFile, and delete that file from its machine',
    );
  if (clusterSecretFile + witnessKeyFile !== '' || isLoopback(host)) return;
  throw new MqError(
    'CONFIG_INVALID',
    `this witness would listen on ${host} without a key, so any host could change its vote. Set witnessKeyFile: run "${witnessKeyCommand(settings)}" on a broker's machine, copy the key, and pass --witness-key-file FILE. ${STAY_LOCAL}`,
  );
}

/** @throws MqError CONFIG_INVALID */
export function checkBrokerAccess(
  settings: NodeSettings & SettingsOf<typeof accessControlSettings>,
): void {
  const { host, clusterSecretFile, accessControl, allowAnonymous } = settings;
  const needsSecret = clusterSecretFile === '';
  const needsChoice = accessControl !== 'enforce' && !allowAnonymous;
  if (!isLoopback(host) && (needsSecret || needsChoice)) {
    const lines = [
      `this broker would listen on ${host}, where other hosts can reach it, and it is not secured.`,
      needsSecret && `It needs a cluster secret (clusterSecretFile): ${CREATE_SECRET}.`,
      needsChoice && 'Choose how it treats clients:',
      needsChoice &&
        '  - require authentication (accessControl): pass --access-control enforce, and set RAFTMQ_ADMIN_USER and RAFTMQ_ADMIN_PASSWORD for the first admin; or',
      needsChoice &&
        '  - let anonymous clients read and change everything (allowAnonymous): pass --allow-anonymous.',
      STAY_LOCAL,
    ];
    throw new MqError('CONFIG_INVALID', lines.filter(Boolean).join('\n'));
  }
  if (accessControl === 'off') return;
  if (needsSecret)
    throw new MqError(
      'CONFIG_INVALID',
      `accessControl=${accessControl} needs clusterSecretFile, because any client could otherwise pose as a broker: ${CREATE_SECRET}`,
    );
  if (settings.trustUnsignedBrokers)
    throw new MqError(
      'CONFIG_INVALID',
      `accessControl=${accessControl} cannot be combined with trustUnsignedBrokers, which lets any client pose as a broker: give all brokers the cluster secret and remove trustUnsignedBrokers first`,
    );
}
