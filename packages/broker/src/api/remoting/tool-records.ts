/*
 * Stored messages as `mqadmin` and the Dashboard need them.
 *
 * These tools connect to the store host of a message, and report it as consumed only if that host
 * is the master in the route. So they get the current leader as the store host. Log positions are
 * equal on all replicas.
 */

import { shareUserOf } from '@raftmq/auth';
import { MqError, Slicer, tryParseHostPort } from '@raftmq/base';
import {
  copyStoredMessage,
  formatProperties,
  placeStoredMessage,
  propertyName,
  recordOfDelivery,
  storedChosenQueue,
  Values,
  type StoredHost,
} from '@raftmq/protocol';
import { recordOf, type FoundMessage } from '../../leader/query/found-message.js';
import { admitsRead, readTestOf } from '../common/retry-permissions.js';
import { type Call, type RemotingServices } from './call.js';

/** Holds the message id while `UNIQ_KEY` holds the offset message id that a tool searched for. */
const ORIGIN_UNIQ_KEY = 'ORIGIN_UNIQ_KEY';
/** No page is added to a response of this size, so that it stays below the frame limit of 16 MiB. */
export const RESPONSE_BYTES_MAX = 8 * 1024 * 1024;

/** The address of this replica, the leader, in the routes that a tool has (ADR 0083). */
export async function storeHostFor(
  { storeHost, addresses, nameservers }: RemotingServices,
  { peer }: Call,
): Promise<StoredHost> {
  const host = tryParseHostPort(peer)?.host;
  const isInternal =
    addresses.hasTwoAddresses && host !== undefined && (await nameservers?.isInternalClient(host));
  return isInternal === true ? addresses.internalStoreHost : storeHost();
}

/**
 * The message that the position of an offset message id names.
 * @throws MqError MESSAGE_NOT_FOUND, also if the caller may not read the message
 */
export async function namedRecord(
  services: RemotingServices,
  call: Call,
  position: number,
): Promise<Buffer> {
  const { caller } = call;
  const found = await services.stored.named(position, shareUserOf(caller));
  if (found !== null && admitsRead(services, caller, recordOf(found), 'Sub', 'Get'))
    return placedRecord(services, found, await storeHostFor(services, call));
  throw new MqError(
    'MESSAGE_NOT_FOUND',
    `no message is stored at commit log position ${position}; retention may have deleted it`,
  );
}

/** A message that is not in a queue appears behind the end of one, so no group has consumed it. */
function placedRecord(
  services: RemotingServices,
  found: FoundMessage,
  storeHost: StoredHost,
): Buffer {
  const record = copyStoredMessage(recordOf(found), { storeHost });
  const { clockCorrections } = services.messaging;
  if (found.state === 'VISIBLE') return clockCorrections.shownRecord(record);
  const queueId = storedChosenQueue(record) ?? 0;
  placeStoredMessage(record, record, 0, {
    queueId,
    queueOffset: services.stored.rangeOf(found.message.topic, queueId).maxOffset,
    physicalOffset: found.position,
    storeTimestampMs: clockCorrections.toWallMs(found.stored.storeTimestampMs),
  });
  return record;
}

/** The result of QUERY_MESSAGE. */
interface QueriedRecords {
  readonly records: readonly Buffer[];
  /** Log bytes that were not searched, because their index is being rebuilt or their archive file is unavailable. */
  readonly missingBytes: number;
}

/** Finds messages by their id, or by an offset message id whose store host a tool cannot reach. */
export async function recordsById(services: RemotingServices, call: Call): Promise<QueriedRecords> {
  const { fields, caller } = call;
  const storeHost = await storeHostFor(services, call);
  const key = fields.text('key');
  const { messages, missingBytes } = await services.stored.byId(
    key,
    fields.topic(),
    shareUserOf(caller),
    readTestOf(services, caller, 'Sub', 'Get'),
  );
  const found = messages.at(-1);
  if (found === undefined || found.message.messageId === key) {
    const visible = messages.filter(({ state }) => state === 'VISIBLE');
    const slicer = new Slicer(services.clock);
    const records = await slicer.map(visible, (one) => placedRecord(services, one, storeHost));
    return { records, missingBytes };
  }
  if (found.state === 'HIDDEN') return { records: [], missingBytes };
  // The Java client drops every result whose id is not the key.
  const ids = new Map([
    [propertyName.UNIQ_KEY, key],
    [ORIGIN_UNIQ_KEY, found.message.messageId],
  ]);
  const record = placedRecord(services, found, storeHost);
  return { records: [recordOfDelivery(record, formatProperties(ids)) ?? record], missingBytes };
}

/**
 * Finds messages by key, newest first. The protocol has no next page, so all pages are read here.
 * @throws MqError REQUEST_TIMEOUT if the search does not end before the call's deadline
 */
export async function recordsByKey(
  services: RemotingServices,
  call: Call,
): Promise<QueriedRecords> {
  const { stored, settings, clock } = services;
  const { fields, signal, deadlineMs } = call;
  if (fields.text('indexType', '') === 'T')
    throw new MqError(
      'BAD_REQUEST',
      'RaftMQ has no index of tags; use "raftmq message list --tag", or "mqadmin printMsg -s"',
    );
  const countMax = Math.min(fields.integer('maxNum'), settings.maxQueryMessages);
  const query = {
    topic: fields.topic(),
    key: fields.text('key'),
    fromMs: fields.integer('beginTimestamp'),
    throughMs: fields.integer('endTimestamp'),
    mayRead: readTestOf(services, call.caller, 'Sub', 'Get'),
  };
  const storeHost = await storeHostFor(services, call);
  const records: Buffer[] = [];
  let sizeBytes = 0;
  let missingBytes = 0;
  // `lastKey` is the last result of the previous page, and ends with its log position.
  const lastKey = fields.text('lastKey', '');
  let beforePosition =
    lastKey === '' ? null : new Values({ lastKey: lastKey.split('@').at(-1) }).integer('lastKey');
  const slicer = new Slicer(clock);
  do {
    if (slicer.isDue) await slicer.pause();
    if (signal.aborted || clock.wallMs() >= deadlineMs)
      throw new MqError(
        'REQUEST_TIMEOUT',
        `too many messages of topic ${query.topic} have this key; use "raftmq message query"`,
      );
    const page = await stored.byKey(
      {
        ...query,
        beforePosition,
        countMax: countMax - records.length,
      },
      shareUserOf(call.caller),
    );
    for (const found of page.messages) {
      if (found.state !== 'VISIBLE') continue;
      if (slicer.isDue) await slicer.pause();
      records.push(placedRecord(services, found, storeHost));
      sizeBytes += found.sizeBytes;
    }
    missingBytes = Math.max(missingBytes, page.missingBytes);
    beforePosition = page.nextPosition;
  } while (beforePosition !== null && records.length < countMax && sizeBytes < RESPONSE_BYTES_MAX);
  return { records, missingBytes };
}
