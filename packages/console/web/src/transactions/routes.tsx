import { SegmentedControl, Stack } from '@mantine/core';
import type { ReactNode } from 'react';
import { BodyView } from '../messages/body.js';
import { commands } from '../messages/commands.js';
import { OneLine, ShortMessageLink, TopicInput, ViewCommand } from '../messages/lists.js';
import { t as messages } from '../messages/texts.js';
import {
  Action,
  call,
  common,
  Count,
  DataTable,
  Duration,
  Empty,
  Facts,
  Loaded,
  Notice,
  Page,
  Panel,
  PartialResult,
  preview,
  Status,
  statusOf,
  Time,
  TopicLink,
  Unknown,
  useApi,
  useTableState,
  useUrlState,
  Verdict,
  type Response,
  type Routes,
} from '../ui/index.js';
import { t } from './texts.js';

type Transaction = Response<'GET /transactions'>['transactions'][number];

const STATES = ['pending', 'parked'] as const;

/** A transaction ID is the message ID, followed by a hash of the producer and the content. */
const messageIdOf = ({ transactionId }: Transaction): string =>
  transactionId.replace(/~[0-9a-f]{8}$/, '');

function TransactionsPage(): ReactNode {
  const [view, setView] = useUrlState({ topic: '', state: '' });
  const { topic } = view;
  const state = STATES.find((one) => one === view.state);
  const list = useApi('GET /transactions', { query: { topic, state } });
  const parked = list.data?.transactions.filter((one) => one.state === 'parked').length ?? 0;
  const states = [
    { value: '', label: common('all') },
    ...STATES.map((value) => ({ value, label: t(value) })),
  ];
  const filters = (
    <>
      <SegmentedControl
        aria-label={common('status')}
        data={states}
        value={state ?? ''}
        onChange={(value) => setView({ state: value })}
      />
      <TopicInput bare value={topic} onChange={(name) => setView({ topic: name })} />
    </>
  );
  const needsTopic = topic === '' && statusOf(list.error) === 403;
  const emptyReason = topic || state ? 'noMatch' : 'none';
  return (
    <Page title={t('title')} description={t('description')}>
      {parked > 0 && (
        <Verdict
          tone="warn"
          title={t('parkedTitle', { count: parked })}
          actions={<ResumeAction topic={topic} />}
        >
          {t('parkedHelp')}
        </Verdict>
      )}
      <Panel actions={filters} flush>
        {needsTopic ? (
          <Empty icon="lock" title={t('chooseTopic')}>
            {t('chooseTopicHelp')}
          </Empty>
        ) : (
          <Loaded query={list}>
            {({ transactions, more, missing }) => (
              <>
                <PartialResult unavailable={missing} />
                {more && <Notice tone="info">{t('more')}</Notice>}
                <TransactionTable
                  rows={transactions}
                  empty={
                    <Empty icon="transaction" title={t(emptyReason)}>
                      {t(`${emptyReason}Help`)}
                    </Empty>
                  }
                />
              </>
            )}
          </Loaded>
        )}
      </Panel>
      <ViewCommand args={commands.transactions(topic, state ?? '')} />
    </Page>
  );
}

function TransactionTable(props: { rows: readonly Transaction[]; empty: ReactNode }): ReactNode {
  return (
    <DataTable
      {...props}
      label={t('title')}
      rowId={({ brokerGroup, topic, transactionId }) => `${brokerGroup}/${topic}/${transactionId}`}
      state={useTableState()}
      columns={[
        {
          id: 'id',
          header: t('idAndKeys'),
          width: '20%',
          cell: (one) => (
            <>
              <ShortMessageLink id={messageIdOf(one)} topic={one.topic} />
              {one.keys === null ? (
                <div>
                  <Unknown />
                </div>
              ) : (
                <OneLine text={one.keys.join(' ')} />
              )}
            </>
          ),
        },
        {
          id: 'topic',
          header: common('topic'),
          sort: (one) => one.topic,
          cell: (one) => (
            <span className="whole">
              <TopicLink name={one.topic} />
            </span>
          ),
        },
        {
          id: 'state',
          header: common('status'),
          sort: (one) => one.state,
          cell: (one) => (
            <Status tone={one.state === 'parked' ? 'warn' : 'info'}>{t(one.state)}</Status>
          ),
        },
        {
          id: 'producer',
          header: t('producer'),
          width: '22%',
          cell: (one) => <OneLine mono text={one.clientId} />,
        },
        {
          id: 'age',
          header: t('age'),
          numeric: true,
          sort: (one) => -one.storedAtMs,
          cell: (one) => <Duration ms={Math.max(0, Date.now() - one.storedAtMs)} />,
        },
        {
          id: 'checks',
          header: t('checks'),
          numeric: true,
          cell: (one) => <Count value={one.checks} />,
        },
        {
          id: 'next',
          header: t('nextCheck'),
          cell: (one) =>
            one.nextCheckAtMs === null ? common('none') : <Time ms={one.nextCheckAtMs} relative />,
        },
        {
          id: 'actions',
          header: '',
          cell: (one) => (
            <div className="row">
              {one.state === 'parked' && <ResumeAction topic={one.topic} id={one.transactionId} />}
              <DecideAction word="commit" transaction={one} />
              <DecideAction word="rollback" transaction={one} />
            </div>
          ),
        },
      ]}
    />
  );
}

function DecideAction({
  word,
  transaction,
}: {
  word: 'commit' | 'rollback';
  transaction: Transaction;
}): ReactNode {
  const { transactionId: id, topic } = transaction;
  const route = `POST /transactions/:id/${word}` as const;
  const input = { params: { id }, body: { topic } };
  return (
    <Action
      label={t(word)}
      title={t(`${word}Title`)}
      description={t('decideHelp')}
      variant="row"
      danger={word === 'rollback'}
      command={commands.decide(word, id, topic)}
      preview={async () => {
        const { message, state } = await preview(route, input);
        if (message === null) throw new Error(t('decided', { state: t(state) }));
        return message;
      }}
      renderPreview={(message) => (
        <Stack gap="sm">
          <div>{t(`${word}Preview`)}</div>
          <Facts
            items={[
              [common('topic'), topic],
              [messages('keys'), message.keys.join(' ') || common('none')],
            ]}
          />
          <BodyView message={message} />
          {!message.bodyComplete && <div className="description">{t('bodyCut')}</div>}
        </Stack>
      )}
      run={() => call(route, input)}
      done={() => t(`${word}Done`)}
    />
  );
}

/** Without an ID, it resumes all parked transactions of the topic, or of all topics. */
function ResumeAction({ topic, id = '' }: { topic: string; id?: string }): ReactNode {
  const input = { body: { topic, transactionId: id } };
  return (
    <Action
      label={t(id ? 'resume' : 'resumeAll')}
      variant={id ? 'row' : 'default'}
      command={commands.resume(id, topic)}
      preview={() => preview('POST /transactions/resume', input)}
      renderPreview={({ parked }) => t('resumePreview', { count: parked })}
      run={() => call('POST /transactions/resume', input)}
      done={({ resumed }) => t('resumed', { count: resumed })}
    />
  );
}

export const transactionRoutes: Routes = { '/transactions': TransactionsPage };
