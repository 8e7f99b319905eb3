/*
 * Routes and assignments are outside the message path, so they use the generic codec. Only the
 * requests are decoded by hand: the generic codec would truncate a malformed name, or replace its
 * invalid UTF-8, instead of rejecting it.
 */

import { errorText, formatHostPort, MqError, tryParseHostPort, type HostPort } from '@raftmq/base';
import { loadMessage } from '@raftmq/rpc';
import { type routeProto } from '../generated/route.js';
import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { NO_RESOURCE, readResource } from './shared.js';
import { NO_STATUS, type Status } from './status.js';
import { WireReader, WireWriter } from './wire.js';

type Messages = routeProto.Messages;

/** Numbers of the wire enum AddressScheme. */
export const addressScheme = { UNSPECIFIED: 0, IPV4: 1, IPV6: 2, DOMAIN_NAME: 3 } as const;

/** Numbers of the wire enum Permission. Clients refuse routes with 0. */
export const queuePermission = {
  UNSPECIFIED: 0,
  NONE: 1,
  READ: 2,
  WRITE: 3,
  READ_WRITE: 4,
} as const;

/** Addresses that lead to one broker. DOMAIN_NAME has exactly one. */
export type Endpoints = routeProto.Endpoints;

/** One queue of a route or an assignment. */
export interface RouteQueue {
  /** The topic as the client spelled it. */
  readonly topic: Resource;
  readonly queueId: number;
  /** A {@link queuePermission}. */
  readonly permission: number;
  readonly brokerName: string;
  /** 0 = the master; clients send to no other. */
  readonly brokerId: number;
  readonly endpoints: Endpoints;
  /** Numbers of MessageType. */
  readonly acceptMessageTypes: readonly number[];
}

/** A QueryAssignmentRequest. */
interface RouteRequest {
  readonly topic: Resource;
  readonly group: Resource;
  /** The addresses that the client was configured with. */
  readonly endpoints: Endpoints;
}

/** A QueryRouteResponse or a QueryAssignmentResponse. */
interface RouteResponse {
  readonly status: Status;
  readonly queues: readonly RouteQueue[];
}

const ENDPOINTS_MAX = 32;
const HOST_LENGTH_MAX = 255;
const NO_ENDPOINTS: Endpoints = { scheme: addressScheme.UNSPECIFIED, addresses: [] };

/** @throws MqError BAD_REQUEST on malformed bytes; ILLEGAL_TOPIC for a name that is not UTF-8 */
export function decodeQueryRouteRequest(frame: Buffer): Pick<RouteRequest, 'topic'> {
  const reader = new WireReader(frame);
  let topic = NO_RESOURCE;
  while (reader.seek(tags.QueryRouteRequest.topic)) topic = readResource(reader, 'ILLEGAL_TOPIC');
  return { topic };
}

/** @throws MqError BAD_REQUEST on malformed bytes; ILLEGAL_… for a name that is not UTF-8 */
export function decodeQueryAssignmentRequest(frame: Buffer): Omit<RouteRequest, 'endpoints'> {
  const reader = new WireReader(frame);
  let topic = NO_RESOURCE;
  let group = NO_RESOURCE;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.QueryAssignmentRequest.topic) topic = readResource(reader, 'ILLEGAL_TOPIC');
    else if (tag === tags.QueryAssignmentRequest.group)
      group = readResource(reader, 'ILLEGAL_CONSUMER_GROUP');
    else reader.skip(tag);
  }
  return { topic, group };
}

/**
 * The addresses that the client of a route or assignment request was configured with. Only the first
 * {@link ENDPOINTS_MAX} are read, and those that cannot be an address are skipped.
 * @throws MqError BAD_REQUEST on malformed bytes
 */
export function decodeRouteEndpoints(
  request: 'QueryRouteRequest' | 'QueryAssignmentRequest',
  frame: Buffer,
): HostPort[] {
  const reader = new WireReader(frame);
  const addresses: HostPort[] = [];
  if (!reader.seek(tags[request].endpoints)) return addresses;
  reader.enter();
  for (let i = 0; i < ENDPOINTS_MAX && reader.seek(tags.Endpoints.addresses); i++) {
    const address = readAddress(reader);
    if (address !== null) addresses.push(address);
  }
  return addresses;
}

function readAddress(reader: WireReader): HostPort | null {
  const outer = reader.enter();
  let host = '';
  let port = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.Address.host) host = reader.text();
    else if (tag === tags.Address.port) port = reader.int32();
    else reader.skip(tag);
  }
  reader.leave(outer);
  if (host.length > HOST_LENGTH_MAX) return null;
  // The Node.js SDK has the scheme in the first host.
  return tryParseHostPort(formatHostPort(host.replace(/^ipv[46]:|[[\]]/g, ''), port));
}

/** Encodes a QueryRouteRequest. */
export function encodeQueryRouteRequest(topic: Resource, endpoints: Endpoints): Buffer {
  return encode('QueryRouteRequest', { topic: resourceMessage(topic), endpoints });
}

/** Encodes a QueryAssignmentRequest. */
export function encodeQueryAssignmentRequest({ topic, group, endpoints }: RouteRequest): Buffer {
  const message = { topic: resourceMessage(topic), group: resourceMessage(group), endpoints };
  return encode('QueryAssignmentRequest', message);
}

/** Encodes a QueryRouteResponse; queues keep their order. */
export function encodeQueryRouteResponse({ status, queues }: RouteResponse): Buffer {
  // Every new client asks for its routes, and the generic codec takes 10 µs per queue. The queues of
  // a broker differ only in two numbers, so the other fields are encoded once.
  const codec = loadMessage<Partial<routeProto.MessageQueue>>('apache.rocketmq.v2.MessageQueue');
  const writer = new WireWriter(1_024);
  let shared: { queue: RouteQueue; before: Buffer; after: Buffer } | null = null;
  for (const queue of queues.toReversed()) {
    if (shared === null || !differsOnlyInNumbers(queue, shared.queue)) {
      const { topic, broker, acceptMessageTypes } = queueMessage(queue);
      const after = codec.encode({ broker, acceptMessageTypes });
      shared = { queue, before: codec.encode({ topic }), after };
    }
    const mark = writer.size;
    writer.raw(shared.after, 0, shared.after.length);
    writer.presentInt(tags.MessageQueue.permission, queue.permission);
    writer.presentInt(tags.MessageQueue.id, queue.queueId);
    writer.raw(shared.before, 0, shared.before.length);
    writer.message(tags.QueryRouteResponse.messageQueues, mark);
  }
  return Buffer.concat([
    encode('QueryRouteResponse', { status, messageQueues: [] }),
    writer.finish(),
  ]);
}

function differsOnlyInNumbers(a: RouteQueue, b: RouteQueue): boolean {
  return (
    a.topic === b.topic &&
    a.brokerName === b.brokerName &&
    a.brokerId === b.brokerId &&
    a.endpoints === b.endpoints &&
    a.acceptMessageTypes === b.acceptMessageTypes
  );
}

/** Encodes a QueryAssignmentResponse; queues keep their order. */
export function encodeQueryAssignmentResponse({ status, queues }: RouteResponse): Buffer {
  const assignments = queues.map((queue) => ({ messageQueue: queueMessage(queue) }));
  return encode('QueryAssignmentResponse', { status, assignments });
}

/** Decodes a QueryRouteResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeQueryRouteResponse(frame: Buffer): RouteResponse {
  const { status, messageQueues } = decode('QueryRouteResponse', frame);
  return { status: status ?? NO_STATUS, queues: messageQueues.map(queueOf) };
}

/** Decodes a QueryAssignmentResponse. @throws MqError BAD_REQUEST on malformed bytes */
export function decodeQueryAssignmentResponse(frame: Buffer): RouteResponse {
  const { status, assignments } = decode('QueryAssignmentResponse', frame);
  const queues = assignments.map(({ messageQueue }) => queueOf(messageQueue));
  return { status: status ?? NO_STATUS, queues };
}

function encode<N extends keyof Messages>(name: N, message: Messages[N]): Buffer {
  return loadMessage(`apache.rocketmq.v2.${name}`).encode(message);
}

function decode<N extends keyof Messages>(name: N, frame: Buffer): Messages[N] {
  const codec = loadMessage<Messages[N]>(`apache.rocketmq.v2.${name}`);
  try {
    return codec.decode(frame);
  } catch (error) {
    throw new MqError('BAD_REQUEST', `the ${name} is not a valid message: ${errorText(error)}`);
  }
}

function resourceMessage({ namespace, name }: Resource): routeProto.Resource {
  return { resourceNamespace: namespace, name };
}

function queueMessage(queue: RouteQueue): routeProto.MessageQueue {
  return {
    topic: resourceMessage(queue.topic),
    id: queue.queueId,
    permission: queue.permission,
    broker: { name: queue.brokerName, id: queue.brokerId, endpoints: queue.endpoints },
    acceptMessageTypes: queue.acceptMessageTypes,
  };
}

function queueOf(message: routeProto.MessageQueue | null): RouteQueue {
  return {
    topic: { namespace: message?.topic?.resourceNamespace ?? '', name: message?.topic?.name ?? '' },
    queueId: message?.id ?? 0,
    permission: message?.permission ?? queuePermission.UNSPECIFIED,
    brokerName: message?.broker?.name ?? '',
    brokerId: message?.broker?.id ?? 0,
    endpoints: message?.broker?.endpoints ?? NO_ENDPOINTS,
    acceptMessageTypes: message?.acceptMessageTypes ?? [],
  };
}
