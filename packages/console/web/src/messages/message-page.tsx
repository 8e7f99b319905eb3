import { Autocomplete, Stack } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { RecallAction } from '../delayed/recall.js';
import {
  Action,
  call,
  common,
  Copy,
  download,
  Columns,
  Facts,
  format,
  links,
  Loaded,
  Mono,
  Notice,
  Page,
  Panel,
  PartialResult,
  preview,
  Time,
  TopicLink,
  useApi,
  usePathParams,
  useUrlState,
} from '../ui/index.js';
import { BodyPanel } from './body.js';
import { commands } from './commands.js';
import { hasCopies, MessageTimeline, Outcomes, outcomesOf, type Trace } from './history.js';
import { ViewCommand } from './lists.js';
import { MessageState, type Message } from './message-table.js';
import { SendAction, wholeMessage } from './send.js';
import { t } from './texts.js';

/** The page shows this much of a body, so that a large one cannot freeze it. */
const SHOWN_BODY_BYTES = 65_536;

/** Prefers the copy in a queue of the original topic to delayed, retried and dead copies. */
function mainCopy(messages: readonly Message[]): Message {
  const originals = messages.filter(({ topic }) => !hasCopies(topic));
  return originals.find(({ state }) => state === 'VISIBLE') ?? originals[0] ?? messages[0]!;
}

export function MessagePage(): ReactNode {
  const { id } = usePathParams<'id'>();
  const [{ topic }] = useUrlState({ topic: '' });
  const found = useApi(
    'GET /messages/:id',
    { params: { id }, query: { topic, maxBodyBytes: SHOWN_BODY_BYTES } },
    { refreshMs: 10_000 },
  );
  const message = found.data && mainCopy(found.data.messages);
  const messageId = message?.messageId || id;
  const trace = useApi(
    'GET /messages/:id/trace',
    { params: { id: messageId } },
    { enabled: message !== undefined, refreshMs: 3_000 },
  );
  // Unrelated messages of other topics can have the same ID.
  const traces = trace.data?.traces.filter(
    (one) =>
      one.message.topic === message?.topic ||
      hasCopies(one.message.topic) ||
      hasCopies(message?.topic ?? ''),
  );
  return (
    <Page
      title={t('message')}
      parent={{ label: t('title'), link: links.messages({ topic: message?.topic }) }}
      badges={message && message.state !== 'VISIBLE' && <MessageState state={message.state} />}
      description={
        <span className="row">
          <Mono>{messageId}</Mono>
          <Copy value={messageId} />
        </span>
      }
      actions={message && <Actions id={messageId} message={message} traces={traces ?? []} />}
    >
      <Loaded query={found}>
        {({ missing }) => (
          <>
            <PartialResult unavailable={missing} />
            <Panel>
              <Details message={message!} />
            </Panel>
            <Panel title={t('consumers')} flush>
              <Loaded query={trace}>{() => <Outcomes traces={traces!} />}</Loaded>
            </Panel>
            <div className="message-columns">
              <Columns>
                <Stack>
                  <BodyPanel message={message!} />
                  <Properties message={message!} />
                </Stack>
                <Panel title={t('timeline')} description={t('timelineHelp')}>
                  <Loaded query={trace}>
                    {() => (
                      <Stack>
                        {traces!.some(
                          ({ complete, missingBytes }) => !complete || missingBytes > 0,
                        ) && <Notice tone="warn">{t('traceIncomplete')}</Notice>}
                        {traces!.length > 0 && <MessageTimeline traces={traces!} />}
                      </Stack>
                    )}
                  </Loaded>
                </Panel>
              </Columns>
            </div>
            <ViewCommand args={commands.trace(messageId)} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Details({ message }: { message: Message }): ReactNode {
  const { brokerGroup, queueId, queueOffset, dueTimestamp } = message;
  return (
    <Facts
      items={[
        [common('topic'), <TopicLink name={message.topic} />],
        [t('tag'), message.tag || common('none')],
        [t('keys'), message.keys.join(' ') || common('none')],
        message.messageGroup !== '' && [t('messageGroup'), message.messageGroup],
        [t('stored'), <Time ms={message.storeTimestamp} precise />],
        dueTimestamp !== null && [t('due'), <Time ms={dueTimestamp} />],
        queueId === null
          ? [common('brokerGroup'), brokerGroup]
          : [t('location'), `${brokerGroup} / ${queueId} / ${queueOffset}`],
      ]}
    />
  );
}

function Properties({ message }: { message: Message }): ReactNode {
  const own = Object.entries(message.userProperties).map(
    ([name, value]) => [name, <Mono>{value}</Mono>] as const,
  );
  return (
    <Panel title={t('properties')}>
      <Facts
        items={[...own, [t('offsetMessageId'), <Mono>{message.offsetMessageId}</Mono>, 'wide']]}
      />
    </Panel>
  );
}

function Actions({
  id,
  message,
  traces,
}: {
  id: string;
  message: Message;
  traces: readonly Trace[];
}): ReactNode {
  const origin = traces.map((one) => one.message.topic).find((topic) => !hasCopies(topic));
  return (
    <>
      {message.state === 'TIMER' && !hasCopies(message.topic) && (
        <RecallAction messageId={id} topic={message.topic} />
      )}
      {message.state === 'VISIBLE' && (
        <VerifyAction
          id={id}
          topic={message.topic}
          groups={outcomesOf(traces).map(({ group }) => group)}
        />
      )}
      <SendAction
        topic={!hasCopies(message.topic) ? message.topic : (origin ?? '')}
        copyOf={message}
      />
      <Action
        label={t('export')}
        icon="download"
        readOnly
        description={t('exportHelp', { size: format.bytes(message.bodySize) })}
        command={commands.get(id, message.topic)}
        run={async () =>
          download(`${id}.json`, JSON.stringify(await wholeMessage(message), null, 2))
        }
      />
    </>
  );
}

function VerifyAction({
  id,
  topic,
  groups,
}: {
  id: string;
  topic: string;
  groups: readonly string[];
}): ReactNode {
  const [group, setGroup] = useState('');
  const input = { params: { id }, body: { group, topic } };
  return (
    <Action
      label={t('verify')}
      confirmLabel={t('runTest')}
      icon="play"
      description={t('verifyHelp')}
      onOpen={() => setGroup(group || (groups[0] ?? ''))}
      command={commands.verify(id, topic, group || 'GROUP')}
      valid={group !== ''}
      preview={async () => {
        const members = await preview('POST /messages/:id/verify', input);
        if (members.clientIds.length === 0) throw new Error(t('noMembers', { group }));
        return members;
      }}
      renderPreview={({ clientIds }) => t('verifyPreview', { count: clientIds.length, group })}
      run={() => call('POST /messages/:id/verify', input)}
      renderResult={({ consumed, clientId, reason }) => (
        <Notice tone={consumed ? 'good' : 'bad'} title={t(consumed ? 'verifyGood' : 'verifyBad')}>
          <Mono>{clientId}</Mono> {reason}
        </Notice>
      )}
    >
      <Autocomplete
        label={common('group')}
        required
        openOnFocus={false}
        data={[...groups]}
        value={group}
        onChange={setGroup}
      />
    </Action>
  );
}
