import { expect, test } from '@jest/globals';
import { errorTable, MqError, type ErrorCode } from '@raftmq/base';
import { RpcError, rpcErrorToMqError } from '@raftmq/rpc';
import { statusOf } from '../grpc/status.js';
import { failureResponse, responseCode } from '../remoting/codes.js';
import { statusCode } from './codes.js';

const DETAIL = '/var/lib/raftmq and s3://bucket: access denied';

/** The server errors that are about a request, and whose messages are therefore written for clients. */
const ABOUT_REQUESTS = [
  'RECALL_FAILED',
  'HA_NOT_AVAILABLE',
  'NOT_IMPLEMENTED',
  'REQUEST_TIMEOUT',
  'UNSUPPORTED',
];
const OF_THE_SERVER = (Object.keys(errorTable) as ErrorCode[]).filter(
  (code) =>
    (errorTable[code].status >= 50_000 && !ABOUT_REQUESTS.includes(code)) || code === 'DISK_FULL',
);

/** The text for a client, which must be the same in both protocols. */
function textOf(error: MqError): string {
  const { message } = statusOf(error, 'JAVA');
  expect(failureResponse(error).remark).toBe(message);
  return message;
}

test.each(OF_THE_SERVER)('%s tells clients when to retry, and none of its details', (code) => {
  const text = textOf(new MqError(code, DETAIL));
  expect(text).toBe(textOf(new MqError(code, 'other details')));
  expect(text).toMatch(/try again|retry/);
});

test.each(['LOG_CORRUPTED', 'DISK_FAILED'] as const)(
  '%s reaches clients of both protocols as an error that they retry, without its text',
  (code) => {
    const error = new MqError(code, '/var/lib/raftmq/state is damaged. Remove the directory');
    const message = 'the broker could not access its storage; try again';
    expect(statusOf(error, 'JAVA')).toEqual({ code: statusCode.INTERNAL_ERROR, message });
    expect(failureResponse(error)).toEqual({ code: responseCode.SYSTEM_ERROR, remark: message });
  },
);

test('an error about a request keeps its message, and any error can have its own for clients', () => {
  expect(textOf(new MqError('BAD_REQUEST', 'the tag is blank'))).toBe('the tag is blank');
  for (const code of ['BAD_REQUEST', 'DISK_FULL'] as const)
    expect(textOf(new MqError(code, DETAIL, { clientMessage: 'try again' }))).toBe('try again');
});

test.each(['UNAVAILABLE', 'CANCELLED', 'DEADLINE_EXCEEDED'] as const)(
  'a call to another server that ends with %s does not show its address',
  (status) => {
    const error = rpcErrorToMqError(new RpcError(status, 'connection to 10.0.0.7:8081 lost'));
    expect(error.message).toContain('10.0.0.7');
    expect(textOf(error)).not.toContain('10.0.0.7');
  },
);
