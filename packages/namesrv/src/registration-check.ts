import { tryParseHostPort } from '@raftmq/base';
import { BROKER_NAME_PATTERN, type BrokerRegistration, type RouteTopic } from '@raftmq/protocol';

export interface RegistrationLimits {
  /** Broker groups in all clusters together. */
  readonly maxGroups: number;
  /** Topics of one group. */
  readonly maxTopics: number;
}

const DATA_ID_LENGTH_MAX = 64;
const NODE_ID_MAX = 31;
const TOPIC_NAME_LENGTH_MAX = 255;
const ADDRESS_LENGTH_MAX = 255;

/**
 * Validates a registration on its own, without looking at the route table.
 *
 * @returns the reason why the registration is invalid, or null
 */
export function validateRegistration(registration: BrokerRegistration): string | null {
  const { cluster, brokerGroup, nodeId, startedAtMs, term, leaderId, topicsVersion, topics } =
    registration;
  if (!BROKER_NAME_PATTERN.test(cluster)) return `cluster name ${quote(cluster)} is not allowed`;
  if (!BROKER_NAME_PATTERN.test(brokerGroup))
    return `group name ${quote(brokerGroup)} is not allowed`;
  if (!inRange(nodeId, 0, NODE_ID_MAX)) return `node id ${nodeId} is not in 0 .. ${NODE_ID_MAX}`;
  if (!inRange(leaderId, -1, NODE_ID_MAX))
    return `leader id ${leaderId} is not in -1 .. ${NODE_ID_MAX}`;
  if ((registration.memberIds?.length ?? 0) > NODE_ID_MAX + 1) return 'it lists too many members';
  if (!inRange(startedAtMs, 1, Number.MAX_SAFE_INTEGER)) return 'the start time is missing';
  if (!inRange(term, 0, Number.MAX_SAFE_INTEGER)) return `term ${term} is out of range`;
  if (!inRange(topicsVersion, 0, Number.MAX_SAFE_INTEGER))
    return `topics version ${topicsVersion} is out of range`;
  if (registration.grpcAddress === '') return 'the gRPC address is missing';
  const { grpcAddress, remotingAddress, metricsAddress, raftAddress } = registration;
  const { internalAddress, internalRemotingAddress, floatingAddress } = registration;
  const optional = [internalAddress, internalRemotingAddress, floatingAddress].map(
    (one) => one ?? '',
  );
  for (const address of [grpcAddress, remotingAddress, metricsAddress, raftAddress, ...optional]) {
    if (address !== '' && !isAddress(address)) return `address ${quote(address)} is not host:port`;
  }
  for (const name of [registration.machineName ?? '', registration.zone ?? ''])
    if (name.length > ADDRESS_LENGTH_MAX)
      return `machine or zone ${quote(name)} has more than ${ADDRESS_LENGTH_MAX} characters`;
  if ((registration.dataId ?? '').length > DATA_ID_LENGTH_MAX)
    return `the data ID has more than ${DATA_ID_LENGTH_MAX} characters`;
  const bad = topics.find((topic) => !isTopic(topic));
  return bad === undefined
    ? null
    : `topic ${quote(bad.name)} has an invalid name, queue count or permission`;
}

function isTopic(topic: RouteTopic): boolean {
  const { name, readQueues, writeQueues, permission } = topic;
  if (name === '' || name.length > TOPIC_NAME_LENGTH_MAX) return false;
  return (
    inRange(readQueues, 0, 65_536) && inRange(writeQueues, 0, 65_536) && inRange(permission, 0, 7)
  );
}

function isAddress(address: string): boolean {
  return (
    address.length <= ADDRESS_LENGTH_MAX &&
    tryParseHostPort(address, { allowPortZero: true }) !== null
  );
}

function inRange(value: number, from: number, through: number): boolean {
  return Number.isSafeInteger(value) && value >= from && value <= through;
}

function quote(text: string): string {
  return JSON.stringify(text.length > 64 ? `${text.slice(0, 64)}…` : text);
}
