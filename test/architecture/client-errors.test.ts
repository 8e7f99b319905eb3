/* A client is told what is unavailable and whether to retry. The details are for the operator. */
import { expect, test } from '@jest/globals';
import ts from 'typescript';
import { clientMessageOf, errorTable, MqError, type ErrorCode } from '@raftmq/base';
import { sources } from './sources.js';

const SERVERS = /^packages\/(auth|broker|broker-store|namesrv|raft)\/src\//;
/** Tests, the commands that work on backups, and the recovery before any port is open. */
const NOT_SERVED = /\.test\.ts$|\/testing\/|\/backup\/|commitlog\/recovery/;
/** An expression that has the text of another error, a path or a place in a bucket. */
const DETAIL =
  /errorText\(|\b(error|cause|Error\))\.message|\$\{[\w.#]*([pP]ath|[dD]irectory|Dir|[lL]ocation|[bB]ucket)\}/;

/** These quote why the caller's own request or message cannot be decoded or accepted. */
const ABOUT_THE_REQUEST = [
  'broker/src/api/admin/wire/request.ts',
  'broker/src/api/remoting/tool-users.ts',
  'broker/src/cluster/clients/telemetry-command.ts',
  'broker/src/cluster/peers/long-messages.ts',
  'broker/src/config/live-settings.ts',
  'broker/src/leader/common/body-converter.ts',
  'namesrv/src/registration-reader.ts',
  'namesrv/src/service.ts',
  'namesrv/src/settings.ts',
];

function isShown(code: string): boolean {
  // A code that is computed may be any.
  if (!Object.hasOwn(errorTable, code)) return true;
  return clientMessageOf(new MqError(code as ErrorCode, 'detail')) === 'detail';
}

function showsDetails(node: ts.Node): boolean {
  if (ts.isNewExpression(node) && /^(Mq|Rpc)Error$/.test(node.expression.getText())) {
    const [code = '', message = '', options = ''] = node.arguments!.map((one) => one.getText());
    if (
      isShown(code.replaceAll("'", '')) &&
      DETAIL.test(message) &&
      !options.includes('clientMessage')
    )
      return true;
  }
  return ts.forEachChild(node, showsDetails) === true;
}

test('no error that a client can read has a path, a bucket or the text of another error', () => {
  const found = sources
    .filter(({ path, text }) => SERVERS.test(path) && !NOT_SERVED.test(path) && DETAIL.test(text))
    .filter(({ path, text }) =>
      showsDetails(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)),
    )
    .map(({ path }) => path.slice('packages/'.length));
  expect(found.sort()).toEqual(ABOUT_THE_REQUEST);
});
