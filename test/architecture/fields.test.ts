import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { byFieldName, GRPC_MESSAGES, REQUEST_HEADERS, requestCode } from '@raftmq/protocol';
import protobuf from 'protobufjs';
import { CHECKOUT } from '../checkout.js';

test('the field table has exactly the fields of the gRPC requests', () => {
  const root = new protobuf.Root();
  root.resolvePath = (_, file) => join(CHECKOUT, 'proto', file);
  root.loadSync('apache/rocketmq/v2/service.proto', { keepCase: true }).resolveAll();
  const { methodsArray } = root.lookupService('MessagingService');
  const types = new Set(methodsArray.map((method) => method.resolvedRequestType!));
  const defined: string[] = [];
  for (const type of types) {
    const rules = new Map(byFieldName(GRPC_MESSAGES[type.name] ?? {}));
    for (const { name, resolvedType: inner } of type.fieldsArray) {
      defined.push(`${type.name}.${name}`);
      const isRead = 'honored' in (rules.get(name) ?? {});
      if (isRead && inner instanceof protobuf.Type && inner.parent === type.parent)
        types.add(inner);
    }
  }
  const listed = Object.entries(GRPC_MESSAGES).flatMap(([type, rules]) =>
    byFieldName(rules).map(([name]) => `${type}.${name}`),
  );
  expect(listed.sort()).toEqual(defined.sort());
});

test('the field table names only remoting requests that exist', () => {
  expect(byFieldName(REQUEST_HEADERS).filter(([name]) => !(name in requestCode))).toEqual([]);
});
