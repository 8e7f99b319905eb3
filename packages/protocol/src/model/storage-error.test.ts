import { expect, test } from '@jest/globals';
import { MqError } from '@raftmq/base';
import { statusOf } from '../grpc/status.js';
import { failureResponse, responseCode } from '../remoting/codes.js';
import { statusCode } from './codes.js';

test.each(['LOG_CORRUPTED', 'DISK_FAILED'] as const)(
  '%s reaches clients of both protocols as an error that they retry, without its text',
  (code) => {
    const error = new MqError(code, '/var/lib/raftmq/state is damaged. Remove the directory');
    const message = 'the broker could not access its storage; try again';
    expect(statusOf(error, 'JAVA')).toEqual({ code: statusCode.INTERNAL_ERROR, message });
    expect(failureResponse(error)).toEqual({ code: responseCode.SYSTEM_ERROR, remark: message });
  },
);
