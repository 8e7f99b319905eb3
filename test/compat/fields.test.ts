/* The field table is complete: it has the names that `javap` finds in RocketMQ's own jars. */
import { readdirSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import {
  byFieldName,
  COMMON_HEADER_FIELDS,
  GROUP_ATTRIBUTES,
  GROUP_FIELDS,
  MESSAGE_PROPERTIES,
  PULL_FLAGS,
  refusalsOf,
  REQUEST_HEADERS,
  requestCode,
  SEND_FLAGS,
  TOPIC_ATTRIBUTES,
  TOPIC_FIELDS,
  type FieldRules,
} from '@raftmq/protocol';
import { CHECKOUT } from '../checkout.js';
import { buildJava, QUICK_JVM } from '../conformance/harness/maven.js';
import { SUITE_TIMEOUT_MS } from '../conformance/remoting/java.js';
import { runTool } from '../tools.js';
import { describeWith } from '../with-tools.js';

const FIELD = /^ {2}(?:private|protected) (?!static)[^(\n]+ (\w+);$/gm;
const PROPERTY = /String (?:PROPERTY_(?!TRANSIENT_PREFIX)\w+|DUP_INFO) = "(.+)";/g;
const FLAG = /static final int (\w+)(?<!_COMPARATOR) =/g;
const ATTRIBUTE = /\/\/ String ([a-z]+\.[a-z.]+)$/gm;

/** Requests that a broker sends to clients. */
const OUTGOING = [
  'CHECK_TRANSACTION_STATE',
  'NOTIFY_CONSUMER_IDS_CHANGED',
  'PUSH_REPLY_MESSAGE_TO_CLIENT',
];
/** The requests that no annotation of a header class names. */
const HEADER_CLASSES: Readonly<Record<string, string>> = {
  SEND_REPLY_MESSAGE: 'SendMessageRequestHeader',
  SEND_REPLY_MESSAGE_V2: 'SendMessageRequestHeaderV2',
  SEND_BATCH_MESSAGE: 'SendMessageRequestHeaderV2',
  LITE_PULL_MESSAGE: 'PullMessageRequestHeader',
  UPDATE_AND_CREATE_STATIC_TOPIC: 'CreateTopicRequestHeader',
  GET_ALL_TOPIC_CONFIG: 'GetAllTopicConfigRequestHeader',
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: 'GetAllSubscriptionGroupRequestHeader',
};

const namesOf = (rules: FieldRules): string[] =>
  byFieldName(rules)
    .map(([name]) => name)
    .sort();
const matches = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, name]) => name!).sort();

describeWith('jdk', 'maven')('the field table and RocketMQ 5.5.1', () => {
  let jars: string[];

  beforeAll(() => {
    const directory = dirname(
      buildJava({ directory: join(CHECKOUT, 'test', 'conformance', 'java-fields') }),
    );
    jars = readdirSync(directory).map((name) => join(directory, name));
  }, SUITE_TIMEOUT_MS);

  const javap = (classes: readonly string[]): string =>
    runTool('javap', [
      ...QUICK_JVM.map((flag) => `-J${flag}`),
      ...['-p', '-v', '-constants', '-cp', jars.join(delimiter)],
      ...classes.map((name) => `org/apache/rocketmq/${name}`),
    ]);

  test.each<[string, RegExp, FieldRules]>([
    ['common/message/MessageConst', PROPERTY, MESSAGE_PROPERTIES],
    ['common/sysflag/MessageSysFlag', FLAG, SEND_FLAGS],
    ['common/sysflag/PullSysFlag', FLAG, PULL_FLAGS],
    ['common/TopicConfig', FIELD, TOPIC_FIELDS],
    ['common/TopicAttributes', ATTRIBUTE, TOPIC_ATTRIBUTES],
    ['remoting/protocol/subscription/SubscriptionGroupConfig', FIELD, GROUP_FIELDS],
    ['common/SubscriptionGroupAttributes', ATTRIBUTE, GROUP_ATTRIBUTES],
    [
      'remoting/rpc/RpcRequestHeader remoting/rpc/TopicRequestHeader remoting/rpc/TopicQueueRequestHeader',
      FIELD,
      COMMON_HEADER_FIELDS,
    ],
  ])('have the same names in %s', (classes, pattern, rules) => {
    const text = javap(classes.split(' '));
    expect(namesOf(rules)).toEqual(matches(text, pattern));
    if (pattern !== FLAG) return;
    for (const { name, bits } of refusalsOf(rules)) expect(text).toContain(` ${name} = ${bits};`);
  });

  test('have the same header fields in every request that RaftMQ serves', () => {
    const files = jars.map((jar) => runTool('jar', ['tf', jar])).join('\n');
    const classes = matches(files, /(remoting\/protocol\/header\/(?!.*Response)[\w/]+)\.class/g);
    const headers = javap(classes).split(/^Classfile /m);
    const defined = Object.entries(requestCode).flatMap(([request, code]) => {
      const named = HEADER_CLASSES[request];
      const mark = new RegExp(
        named === undefined ? `RocketMQAction\\(\\s+value=${code}\\s` : `/${named}\\.class`,
      );
      const own = OUTGOING.includes(request) ? [] : headers.filter((text) => mark.test(text));
      return matches(own.join(''), FIELD).map((name) => `${request}.${name}`);
    });
    const listed = byFieldName(REQUEST_HEADERS).flatMap(([request, rules]) =>
      namesOf(rules).map((name) => `${request}.${name}`),
    );
    expect(listed.sort()).toEqual(defined.sort());
  });
});
