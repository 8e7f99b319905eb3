import { randomUUID } from 'node:crypto';
import { onGroup, onTopic, onCluster } from '@raftmq/auth';
import { MqError, Slicer } from '@raftmq/base';
import {
  statusCode,
  checkGroupName,
  checkTopicName,
  clientType,
  encodeVerifyMessage,
  grpcSdk,
  statusCodeName,
  ZLIB_READER,
} from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { type ClientResponse } from '../../cluster/clients/client-commands.js';
import { listClients } from '../../cluster/clients/client-list.js';
import { telemetryCommandCodec } from '../../cluster/clients/telemetry-command.js';
import { type MemberFinder, type ReachableMember } from '../../cluster/peers/member-finder.js';
import { type FoundMessage } from '../../leader/query/found-message.js';
import { type MessageQueries } from '../../leader/query/message-queries.js';
import { checkMessageId } from './messages.js';
import { operations } from './operation.js';
import {
  parseResponse,
  stackCommand,
  verifyCommand,
  type RemotingCommand,
} from './remoting-members.js';

interface MemberResponse extends ClientResponse {
  readonly member: ReachableMember;
  readonly clientIds: readonly string[];
}

/** One command to a consumer, in both protocols. */
interface MemberCommand {
  readonly grpc: (nonce: string, language: string) => Buffer | Promise<Buffer>;
  readonly remoting: () => RemotingCommand | Promise<RemotingCommand>;
}

const CLIENT_IDS_NAMED_MAX = 5;

const pushTypes: ReadonlySet<number> = new Set([
  clientType.PUSH_CONSUMER,
  clientType.LITE_PUSH_CONSUMER,
]);

export const CLIENT_OPERATIONS = operations({
  ListClients: {
    runsOn: 'replica',
    permission: () => [onCluster('Get')],
    audit: null,
    handle: ({ messaging, state, registry, subscriptions, clock, groupClock }, query, caller) => {
      const deliveries = messaging.role.writable ? state.tables.deliveries() : [];
      const shows = {
        group: (name: string) => caller.may(onGroup(name, 'Get', 'List')),
        topic: (name: string) => caller.may(onTopic(name, 'Get', 'List')),
      };
      const clients = { registry, subscriptions, deliveries, nowMs: groupClock.wallMs(), shows };
      return new Slicer(clock).run(listClients(clients, query));
    },
  },
  VerifyMessage: {
    permission: ({ group }) => [onGroup(group, 'Update'), onTopic('', 'Get')],
    audit: ({ group, messageId }, response) => ({
      resource: `Group:${group}`,
      details: { messageId, clientId: response?.clientId },
    }),
    handle: async ({ stored, members, bodies, ownGroup }, request) => {
      const { messageId, topic } = request;
      checkMessageId(messageId);
      if (topic !== '') checkTopicName(topic);
      const { record } = (await messageInQueue(stored, messageId, topic)).stored;
      const response = await invokeMember(members, request, grpcSdk.verifiesMessages, {
        grpc: async (nonce, language) =>
          encodeVerifyMessage(
            await bodies.convertOne(record, grpcSdk.bodyReader({ language })),
            nonce,
          ),
        remoting: async () =>
          verifyCommand(await bodies.convertOne(record, ZLIB_READER), messageId, ownGroup),
      });
      if (response.code !== statusCode.OK && response.code !== statusCode.FAILED_TO_CONSUME_MESSAGE)
        throw refusal(response);
      return {
        clientId: response.member.clientId,
        consumed: response.code === statusCode.OK,
        reason: response.text,
        clientIds: response.clientIds,
      };
    },
  },
  PrintStack: {
    permission: ({ group }) => [onGroup(group, 'Get')],
    audit: null,
    handle: async ({ members }, request) => {
      const response = await invokeMember(members, request, grpcSdk.printsStacks, {
        grpc: (nonce) =>
          telemetryCommandCodec().encode({ printThreadStackTraceCommand: { nonce } }),
        remoting: () => stackCommand,
      });
      if (response.code !== statusCode.OK) throw refusal(response);
      const { member, clientIds, text } = response;
      return { clientId: member.clientId, stack: text, clientIds };
    },
  },
});

/** The oldest consumable message with this id; dead-letter copies are newer. */
async function messageInQueue(
  messages: MessageQueries,
  messageId: string,
  topic: string,
): Promise<FoundMessage> {
  const response = await messages.byId(messageId, topic);
  const found = response.messages.find(({ state }) => state === 'VISIBLE');
  if (found !== undefined) return found;
  const [other] = response.messages;
  if (other !== undefined) {
    throw new MqError(
      'PRECONDITION_FAILED',
      `message ${messageId} is not in a queue, so it cannot be consumed now (state ${other.state}, see "raftmq message get")`,
    );
  }
  const reason =
    response.missingBytes === 0
      ? 'is not here: it was never stored, or retention has deleted it'
      : `was not found, but ${response.missingBytes} bytes of the log could not be searched, because their index is being rebuilt or their archive file is unavailable`;
  throw new MqError('MESSAGE_NOT_FOUND', `message ${messageId} ${reason}`);
}

async function invokeMember(
  members: MemberFinder,
  { group, clientId, timeoutMs }: adminProto.PrintStackRequest,
  isSupported: (member: ReachableMember) => boolean,
  command: MemberCommand,
): Promise<MemberResponse> {
  checkGroupName(group);
  const connected = await members.find(group);
  const member = choose(connected, group, clientId, isSupported);
  const id = member.clientId;
  let response: ClientResponse;
  if (member.protocol === 'grpc') {
    const nonce = randomUUID();
    const request = {
      clientId: id,
      nonce,
      command: await command.grpc(nonce, member.language),
      timeoutMs,
    };
    response = await members.invokeGrpc(member.nodeId, request);
  } else {
    const remoting = await command.remoting();
    const fields = { ...remoting.request.fields, consumerGroup: group, clientId: id };
    const frame = await members.invokeRemoting(member, { ...remoting.request, fields }, timeoutMs);
    response = parseResponse(remoting, frame, id);
  }
  return { ...response, member, clientIds: connected.map((one) => one.clientId) };
}

/** The named client; otherwise preferably a push consumer whose SDK supports the command. */
function choose(
  connected: readonly ReachableMember[],
  group: string,
  clientId: string,
  isSupported: (member: ReachableMember) => boolean,
): ReachableMember {
  const score = (member: ReachableMember): number =>
    (pushTypes.has(member.clientType) ? 2 : 0) + (isSupported(member) ? 1 : 0);
  const candidates =
    clientId === ''
      ? [...connected].sort((a, b) => score(b) - score(a))
      : connected.filter((member) => member.clientId === clientId);
  const [chosen] = candidates;
  if (chosen !== undefined) return chosen;
  const ids = connected.slice(0, CLIENT_IDS_NAMED_MAX).map((member) => member.clientId);
  throw new MqError(
    'PRECONDITION_FAILED',
    connected.length === 0
      ? `no member of consumer group ${group} is connected`
      : `client ${clientId} of consumer group ${group} is not connected; connected are ${ids.join(', ')}${connected.length > ids.length ? ', …' : ''}`,
  );
}

/** The error for a client that rejected the command. */
function refusal({ member, code, text }: MemberResponse): MqError {
  const { clientId, language } = member;
  const detail = text === '' ? '' : `: ${text}`;
  switch (code) {
    case statusCode.VERIFY_FIFO_MESSAGE_UNSUPPORTED:
      return new MqError(
        'UNSUPPORTED',
        `client ${clientId} consumes in order, and cannot verify a single message (VERIFY_FIFO_MESSAGE_UNSUPPORTED)${detail}`,
      );
    case statusCode.MESSAGE_CORRUPTED:
      return new MqError(
        'MESSAGE_CORRUPTED',
        `client ${clientId} cannot read the message's body${detail}`,
      );
    default:
      return new MqError(
        'UNSUPPORTED',
        `client ${clientId} (${language}) refuses with ${statusCodeName(code) ?? code}${detail}; another member may do it`,
      );
  }
}
