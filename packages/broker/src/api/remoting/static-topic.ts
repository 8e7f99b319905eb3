import { shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import {
  checkJsonShape,
  parseJsonBody,
  SUCCESS,
  TOPIC_FIELDS,
  TOPIC_QUEUES_MAX,
  unsupportedValue,
  Values,
} from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { type Call, type RemotingServices } from './call.js';
import { requireAcceptedValues } from './request-fields.js';
import { permissionIn } from './topic-config.js';

/** Parsing blocks the event loop. The mapping of the most queues that a topic can have fits. */
const MAPPING_BYTES_MAX = 512 * 1024;

/**
 * UPDATE_AND_CREATE_STATIC_TOPIC, with which rocketmq-streams creates its shuffle topics.
 *
 * A static topic has a fixed number of logical queues, which an operator can remap to other
 * brokers. RaftMQ creates an ordinary topic at the named broker groups. Its number of queues also
 * stays fixed through failovers and when the cluster grows. Remapping is refused.
 */
export async function createStaticTopic(
  { messaging: { metadata }, quotas, ownGroup }: RemotingServices,
  { request, fields, caller }: Call,
): Promise<FrameContent> {
  const name = fields.topic();
  const queues = fields.between('writeQueueNums', 0, TOPIC_QUEUES_MAX);
  const permission = permissionIn(fields);
  requireAcceptedValues(fields, {
    ...TOPIC_FIELDS,
    order: { except: 'false', refused: 'set it afterwards with "mqadmin updateTopic"' },
  });
  const attributes = fields.text('attributes', '');
  if (attributes !== '')
    throw unsupportedValue(
      'attributes',
      attributes,
      'set them afterwards with "mqadmin updateTopic"',
    );
  const { totalQueues, hosted } = mappingOf(request);
  const isFirstMapping =
    hosted.length === queues &&
    fields.integer('readQueueNums', queues) === queues &&
    hosted.every((items) => items.length === 1 && isFirstPlace(items[0]!, ownGroup));
  if (!isFirstMapping)
    throw refusal(
      name,
      'RaftMQ does not support remapping its queues; to move it, use "raftmq cluster decommission"',
    );
  // A repeated request succeeds: it may have been forwarded twice.
  const old = metadata.topic(name);
  if (old !== null && (old.queues !== queues || old.permission !== permission))
    throw refusal(name, 'the topic already exists; change it with "raftmq topic update"');
  // The tool also sends the mapping to the broker groups that get no queue.
  if (queues === 0) return SUCCESS;
  if (
    totalQueues % queues !== 0 ||
    totalQueues / queues > Math.max(1, metadata.brokerGroups().length)
  )
    throw refusal(
      name,
      `a topic has the same number of queues at each broker group, and ${totalQueues} cannot be divided evenly; ` +
        'create it with "raftmq topic create", which rocketmq-streams also accepts',
    );
  await quotas.admitCreation(caller, 'topic', name);
  await metadata.putTopic(old ?? { name, type: 'MIXED', queues, permission }, {
    here: true,
    user: shareUserOf(caller),
  });
  return SUCCESS;
}

/** @returns for each logical queue at this broker group, the places that it has had */
function mappingOf(request: Frame): { totalQueues: number; hosted: Values[][] } {
  let body: { hostedQueues?: object };
  try {
    if (request.body.length > MAPPING_BYTES_MAX) throw new RangeError();
    checkJsonShape(request.body);
    body = parseJsonBody(request);
  } catch {
    throw new MqError(
      'BAD_REQUEST',
      `the body must be the queue mapping of a static topic, of at most ${MAPPING_BYTES_MAX} bytes`,
    );
  }
  const totalQueues = new Values(body).between('totalQueues', 1, Number.MAX_SAFE_INTEGER);
  const hosted = new Values(body.hostedQueues ?? {});
  return { totalQueues, hosted: hosted.entries().map(([id]) => hosted.objects(id)) };
}

function isFirstPlace(item: Values, brokerGroup: string): boolean {
  return (
    item.text('bname') === brokerGroup &&
    ['gen', 'logicOffset', 'startOffset'].every((name) => item.integer(name, 0) === 0)
  );
}

function refusal(topic: string, reason: string): MqError {
  return new MqError('BAD_REQUEST', `cannot create or update static topic ${topic}: ${reason}`);
}
