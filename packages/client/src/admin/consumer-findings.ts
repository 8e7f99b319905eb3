/* What `raftmq doctor` says about consumer groups. Each group has at most one finding. */

import { finding, type HealthFinding } from '@raftmq/protocol';
import { type GroupDiagnosis, type GroupDiagnosisCode } from './group-diagnosis.js';
import { type ConsumerGroupSummary } from './summary-model.js';

type Describe = (group: string, diagnosis: GroupDiagnosis) => HealthFinding;

const GROUPS_PER_CODE_MAX = 20;
/** During a deployment, a topic can briefly have no subscriber. */
const UNSUBSCRIBED_MS_MIN = 60_000;

const stuck: Describe = (group, { code, message, remedy }) =>
  finding(
    'consumer-stuck',
    { group, cause: code },
    `consumer group ${group} is stuck. ${message.replace(/\.$/, '')}`,
    clause(remedy),
  );

const ofLane: Describe = (group, { code, message, remedy }) =>
  finding(
    'lane-problem',
    { group, cause: code },
    `consumer group ${group} needs attention. ${message.replace(/\.$/, '')}`,
    clause(remedy),
  );

/** The states of a consumer group that need attention. */
const FINDINGS: Partial<Record<GroupDiagnosisCode, Describe>> = {
  'lane-waiting': ofLane,
  'closed-lane': ofLane,
  'lane-without-members': ofLane,
  'ordered-lane': ofLane,
  'blocked-queue': stuck,
  'stuck-consumer': stuck,
  'held-back': stuck,
  'idle-members': stuck,
  'unreadable-topic': stuck,
  'invalid-filter': stuck,
  'failing-consumer': (group, { params, message, remedy }) =>
    finding(
      'consumer-failing',
      { group, failed: params['failed']!, total: params['total']!, retrying: params['retrying']! },
      `in consumer group ${group}, ${clause(message)}`,
      clause(remedy),
    ),
  'dead-lettering': (group, { params, message, remedy }) =>
    finding(
      'dead-lettering',
      { group, count: params['count']!, minutes: params['minutes']! },
      `in consumer group ${group}, ${clause(message)}`,
      clause(remedy),
    ),
  'shared-client-id': (group, { params, message, remedy }) =>
    finding(
      'shared-client-id',
      { group, clientId: params['clientId']! },
      `in consumer group ${group}, ${clause(message)}`,
      clause(remedy),
    ),
  'inconsistent-subscriptions': (group) =>
    finding(
      'subscriptions-differ',
      { group },
      `members of consumer group ${group} subscribe differently, so messages wait for a member that selects them`,
      `finish the deployment, or give them separate groups: see "raftmq client list --group ${group}"`,
    ),
};

/** @param error why the consumer groups could not be listed, or '' */
export function consumerFindings(
  groups: readonly ConsumerGroupSummary[],
  error: string,
): HealthFinding[] {
  if (error !== '') {
    const what = `the consumer groups could not be checked (${error})`;
    return [finding('not-examined', { error }, what, 'run the command again')];
  }
  return Object.entries(FINDINGS).flatMap(([code, describe]) =>
    groups
      .filter(({ diagnosis }) => diagnosis.code === code && diagnosis.severity !== 'ok')
      .slice(0, GROUPS_PER_CODE_MAX)
      .map(({ name, diagnosis }) => describe(name, diagnosis)),
  );
}

/** The groups whose messages wait for consumers that may return by themselves, or are not wanted. */
export function consumerNotices(all: readonly ConsumerGroupSummary[]): HealthFinding[] {
  const namesOf = (code: GroupDiagnosisCode): string => {
    const names = all
      .filter(({ diagnosis }) => diagnosis.code === code && diagnosis.severity !== 'ok')
      .map(({ name }) => name);
    const more = names.length > GROUPS_PER_CODE_MAX ? ', ...' : '';
    return names.slice(0, GROUPS_PER_CODE_MAX).join(', ') + more;
  };
  const reconnecting = namesOf('reconnecting');
  const absent = namesOf('no-members');
  const unsubscribed = all
    .filter(
      ({ diagnosis: { code, params } }) =>
        code === 'unsubscribed-topic' && Number(params['lagMs']) >= UNSUBSCRIBED_MS_MIN,
    )
    .slice(0, GROUPS_PER_CODE_MAX)
    .map(({ name: group, diagnosis: { params, message, remedy } }) =>
      finding(
        'unsubscribed-topic',
        { group, topic: params['topic']! },
        `in consumer group ${group}, ${clause(message)}`,
        clause(remedy),
      ),
    );
  return [
    ...unsubscribed,
    finding(
      'consumers-reconnecting',
      { groups: reconnecting },
      `waiting for the clients of consumer group ${reconnecting} to find the new leader`,
      'wait; they reconnect by themselves, and continue at their offsets',
    ),
    finding(
      'no-members',
      { groups: absent },
      `messages wait for consumer group ${absent}, and no consumer is connected`,
      'start the consumers if they should be running',
    ),
  ].filter(({ parameters }) => parameters['groups'] !== '');
}

/** Turns a sentence into a part of one. */
function clause(sentence: string): string {
  return sentence.replace(/^./, (first) => first.toLowerCase()).replace(/\.$/, '');
}
