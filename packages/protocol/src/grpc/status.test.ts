import { describe, expect, test } from '@jest/globals';
import { errorTable, MqError } from '@raftmq/base';
import { loadMessage, loadProto } from '@raftmq/rpc';
import { statusCode, statusCodeName } from '../model/codes.js';
import { messageType } from '../model/topic.js';
import { encodeReceiveDeliveryTimestamp } from './receive-response.js';
import {
  encodeStatusResponse,
  OK_STATUS,
  peekStatusCode,
  statusOf,
  statusWithName,
} from './status.js';

/** Name to number of an enum in the .proto files. */
function enumOf(name: string): Record<string, number> {
  const definition = loadProto('apache/rocketmq/v2/service.proto')[
    `apache.rocketmq.v2.${name}`
  ] as unknown as {
    type: { value: { name: string; number: number }[] };
  };
  return Object.fromEntries(definition.type.value.map((value) => [value.name, value.number]));
}

describe('codes', () => {
  test('are those of the proto files, all 54', () => {
    expect(statusCode).toEqual(enumOf('Code'));
    expect(Object.keys(statusCode)).toHaveLength(54);
  });

  test('cover every error of ours', () => {
    for (const [name, entry] of Object.entries(errorTable)) {
      expect([name, statusCodeName(entry.status)]).not.toContain(null);
    }
  });

  test('message types are those of the proto files', () => {
    expect({ MESSAGE_TYPE_UNSPECIFIED: 0, ...messageType }).toEqual(enumOf('MessageType'));
  });
});

describe('statusOf', () => {
  test('an expected failure keeps its code and message', () => {
    expect(statusOf(new MqError('TOPIC_NOT_FOUND', 'no such topic'), 'RUST')).toEqual({
      code: 40402,
      message: 'no such topic',
    });
  });
  test.each([new Error('secret path /x'), 'text', null, undefined, { message: 'm' }])(
    '%p reveals no details',
    (thrown) => {
      expect(statusOf(thrown, 'JAVA')).toEqual({
        code: 50001,
        message: expect.not.stringContaining('secret'),
      });
    },
  );
  test('names', () => {
    expect(statusWithName(42900)).toEqual({ code: 42900, message: 'TOO_MANY_REQUESTS' });
    expect(statusWithName(1)).toEqual({ code: 1, message: '1' });
  });
});

test('the Rust client gets only codes that it knows, whatever the error', () => {
  const empty = new MqError('MESSAGE_BODY_EMPTY', 'empty');
  expect(statusOf(empty, 'RUST')).toEqual({ code: 40000, message: 'empty' });
  expect(statusOf(empty, 'JAVA')).toEqual({ code: 41302, message: 'empty' });
  // Seen with its version 5.0.0, which ends the task that gets one of them.
  const unknown = [40019, 40020, 40021, 40404, 41302, 42901, 42902];
  for (const code of Object.keys(errorTable) as (keyof typeof errorTable)[]) {
    expect(unknown).not.toContain(statusOf(new MqError(code, ''), 'RUST').code);
  }
});

test('a status response fits every response of the protocol', () => {
  const status = { code: 42900, message: 'größer' };
  for (const name of [
    'SendMessageResponse',
    'AckMessageResponse',
    'QueryRouteResponse',
    'HeartbeatResponse',
    'ReceiveMessageResponse',
  ]) {
    const response = loadMessage<object>(`apache.rocketmq.v2.${name}`);
    expect(response.decode(encodeStatusResponse(status))).toMatchObject({ status });
    expect(response.decode(encodeStatusResponse(OK_STATUS))).toMatchObject({
      status: { code: 20000, message: 'OK' },
    });
  }
});

describe('reading the status of a response', () => {
  test('finds the code at the front, whatever follows', () => {
    expect(peekStatusCode(encodeStatusResponse(OK_STATUS))).toBe(statusCode.OK);
    expect(peekStatusCode(encodeStatusResponse({ code: 40402, message: 'x'.repeat(300) }))).toBe(
      40402,
    );
  });

  test.each([
    [Buffer.alloc(0)],
    [encodeReceiveDeliveryTimestamp(1)],
    [Buffer.from([0x0a, 0x02, 0x12, 0x00])],
    [Buffer.from([0x0a, 0x80])],
  ])('finds none in %j', (bytes) => expect(peekStatusCode(bytes)).toBeNull());
});
