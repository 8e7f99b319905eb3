import { type ErrorCode, errorTable, MqError } from '@raftmq/base';
import { failureResponse } from '@raftmq/protocol';
import { code, page, pageHead, table } from './markdown.js';

/** What to do about the errors that producers and consumers can get. */
const CLIENT_REMEDIES = {
  BAD_REQUEST: 'Correct the field that the error message names.',
  ILLEGAL_TOPIC:
    'Use letters, digits, `%`, `|`, `_` and `-`, and avoid the names of system topics. See [limits](limits.md).',
  ILLEGAL_CONSUMER_GROUP: 'Use letters, digits, `%`, `|`, `_` and `-`. See [limits](limits.md).',
  ILLEGAL_MESSAGE_TAG: 'Use a tag that is not blank and contains no `|` or control character.',
  ILLEGAL_MESSAGE_KEY: 'Use keys that are not blank and contain no control character.',
  ILLEGAL_MESSAGE_GROUP: 'Use a shorter message group without control characters.',
  ILLEGAL_MESSAGE_PROPERTY_KEY:
    'Rename the property. The names of system properties, such as `TAGS` and `KEYS`, are reserved.',
  INVALID_TRANSACTION_ID:
    'Pass the transaction ID from the send receipt unchanged. `raftmq transaction get` shows the state of a transaction.',
  ILLEGAL_MESSAGE_ID: 'Let the SDK generate message IDs.',
  ILLEGAL_FILTER_EXPRESSION:
    'Correct the expression where the error message points. See [filters](../develop/filters.md).',
  ILLEGAL_INVISIBLE_TIME: 'Use a duration in the range that the error message gives.',
  ILLEGAL_DELIVERY_TIME: 'Use an earlier time, or raise `maxTimerDelayMs`.',
  INVALID_RECEIPT_HANDLE:
    'Do not retry: the lease has ended, and the message is delivered again if it is not acknowledged. If this is frequent, raise the invisible duration.',
  MESSAGE_PROPERTY_CONFLICT_WITH_TYPE:
    'Send to a topic of the matching type, or of type `MIXED`. `raftmq topic describe` shows the type.',
  ILLEGAL_LITE_TOPIC: 'Use a shorter name that is not blank and contains no control character.',
  LITE_TOPIC_QUOTA_EXCEEDED: 'Use fewer lite topics, or raise `maxLiteTopics`.',
  LITE_SUBSCRIPTION_QUOTA_EXCEEDED:
    'Unsubscribe from some lite topics, or raise `maxLiteSubscriptions`.',
  UNRECOGNIZED_CLIENT_TYPE:
    'Start the client before you use it. If the error persists, check that your [load balancer](../operate/load-balancers.md) keeps gRPC streams open.',
  MESSAGE_CORRUPTED:
    'Send the message again. If the error persists, check for code that changes the body after the send call.',
  CLIENT_ID_REQUIRED: 'Use an official SDK, and check that no proxy removes the header.',
  ILLEGAL_POLLING_TIME: 'Use a polling time in the range that the error message gives.',
  ILLEGAL_OFFSET: 'Use an offset in the range that `raftmq topic describe` shows.',
  UNAUTHORIZED:
    'Give all brokers and NameServers the same cluster secret. See [security](../operate/security.md).',
  FORBIDDEN:
    'Check the permission with `raftmq topic describe`, and change it with `raftmq topic create --perm 6`.',
  MESSAGE_NOT_FOUND: 'Poll again. This is the normal end of a long poll on an empty queue.',
  TOPIC_NOT_FOUND:
    'Create the topic with `raftmq topic create`, and check the namespace of the client.',
  CONSUMER_GROUP_NOT_FOUND:
    'Create the group with `raftmq group create`, or turn on `autoCreateGroup`.',
  NOT_FOUND: 'Check the name with `raftmq user list` or `raftmq acl list`.',
  OFFSET_NOT_FOUND:
    'Continue from the first offset that `raftmq topic describe` shows. To keep messages longer, raise the retention.',
  PAYLOAD_TOO_LARGE: 'Split the batch. See [limits](limits.md).',
  MESSAGE_BODY_TOO_LARGE:
    'Store the payload elsewhere and send a reference to it. See [limits](limits.md).',
  MESSAGE_BODY_EMPTY: 'Send at least one byte.',
  PRECONDITION_FAILED:
    'Resolve the conflict that the error message names, then repeat the request.',
  TOO_MANY_REQUESTS:
    'This is backpressure: back off and retry. If it persists, run `raftmq doctor`, and raise the limit or [quota](../operate/quotas.md) that the error message names, or [add capacity](../operate/scaling.md).',
  MESSAGE_PROPERTIES_TOO_LARGE:
    'Move data from the properties into the body. See [limits](limits.md).',
  INTERNAL_ERROR: 'Retry. Find the cause in the log of the broker, and report it as a bug.',
  ARCHIVE_UNAVAILABLE:
    'Retry. If it persists, `raftmq doctor` names the archive file or the S3 bucket, and the remedy.',
  RECALL_FAILED:
    'Expect the message to be delivered, unless it was recalled before. A recall works only before the delivery time.',
  HA_NOT_AVAILABLE: 'Retry; an election is short. If it persists, run `raftmq doctor`.',
  NOT_IMPLEMENTED: 'See [limitations](limitations.md).',
  REQUEST_TIMEOUT:
    'Retry, and assume that the first attempt may have succeeded. See [duplicates](../concepts/guarantees.md#duplicates).',
  UNSUPPORTED: 'See [limitations](limitations.md).',
  VERSION_UNSUPPORTED:
    'Run a version that is at least as new as the one that wrote the data. See [upgrade](../operate/upgrade.md).',
  NOT_ENOUGH_REPLICAS:
    'Start the other replica. Sends resume when it has caught up. See [the guide to a witness](../operate/witness.md#choose-what-happens-with-one-copy).',
  DISK_FULL:
    'Free disk space or enlarge the disk. Sends resume without a restart. See [troubleshooting](../operate/troubleshooting.md).',
} as const;

/** What to do about all other errors. The type fails the build when a code has no remedy. */
const OPERATOR_REMEDIES: Record<Exclude<ErrorCode, keyof typeof CLIENT_REMEDIES>, string> = {
  CONFIG_INVALID: 'Correct the [setting](settings.md) that the error message names.',
  DATA_DIRECTORY_MISMATCH:
    'Check `dataDir`, `cluster`, `brokerGroup` and `nodeId`. Never share or copy a data directory between replicas.',
  DATA_DIRECTORY_LOCKED: 'Stop the other process, or use another `dataDir`.',
  LOG_CORRUPTED:
    'A running broker repairs the damage by itself; `raftmq doctor` says if it cannot. If the broker refuses to start, see [disk faults](../operate/disk-faults.md#repair-damaged-log-entries).',
  BACKUP_DAMAGED:
    'Run `raftmq backup verify` to find the damaged part. Use an older generation, or take a new backup with `--full`.',
  BACKUP_STORAGE_FAILED:
    'Check the endpoint, the bucket, the credentials and their [permissions](../operate/backup.md#back-up-to-s3), then run the command again.',
  DISK_FAILED: 'Check the disk and the kernel log, then restart the replica.',
};

function meaning(name: ErrorCode): string {
  const { summary } = errorTable[name];
  return `${summary[0]!.toUpperCase()}${summary.slice(1)}.`;
}

export function errorsPage(): string {
  const entries = (remedies: Partial<Record<ErrorCode, string>>) =>
    Object.entries(remedies) as [ErrorCode, string][];
  return page(
    pageHead('Error codes', 'the error table'),
    'Every error has a code and a message. The message names the value that failed, so read it first. If the broker itself has failed, the details are only [in its log](../operate/security.md#find-the-cause-of-a-clients-error). The same error has a status code for gRPC clients, a response code for remoting clients, and a name in `MqError.code` of `@raftmq/client`.',
    '## Client errors',
    'A retryable request can succeed later without any change.',
    table(
      ['Error', 'Meaning and what to do'],
      entries(CLIENT_REMEDIES)
        .sort(([a], [b]) => errorTable[a].status - errorTable[b].status)
        .map(([name, remedy]) => [
          `${code(name)}<br>gRPC ${errorTable[name].status}, remoting ${failureResponse(new MqError(name)).code}`,
          `${meaning(name)}${errorTable[name].retryable ? ' **Retryable.**' : ''}<br>${remedy}`,
        ]),
    ),
    'Remoting clients also get code 3 for a request that RaftMQ does not support. See the [remoting protocol](remoting.md).',
    '## Startup and tool errors',
    table(
      ['Error', 'Meaning and what to do'],
      entries(OPERATOR_REMEDIES).map(([name, remedy]) => [
        code(name),
        `${meaning(name)}<br>${remedy}`,
      ]),
    ),
  );
}
