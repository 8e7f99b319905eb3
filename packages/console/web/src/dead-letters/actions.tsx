import { Radio, Stack } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { commands, type LetterConditions } from '../messages/commands.js';
import { t as messages } from '../messages/texts.js';
import { Action, call, download, Mono, Notice, preview, type Response } from '../ui/index.js';
import { t } from './texts.js';

export type Letter = Response<'GET /dead-letters/:group'>['letters'][number];

interface Selection {
  group: string;
  /** If none is selected, the actions apply to all waiting dead letters that match. */
  selected: readonly Letter[];
  conditions: LetterConditions;
  disabled: boolean;
}

function bodyOf({ selected, conditions }: Selection) {
  if (selected.length > 0)
    return {
      letters: selected.map(({ brokerGroup, queueOffset }) => ({ brokerGroup, queueOffset })),
    };
  return matching(conditions);
}

function matching(conditions: LetterConditions) {
  return { matching: Object.fromEntries(Object.entries(conditions).filter(([, value]) => value)) };
}

export function ResendAction(props: Selection & { onDone: () => void }): ReactNode {
  const { group, selected, conditions } = props;
  const [toTopic, setToTopic] = useState(false);
  const input = { params: { group }, body: { ...bodyOf(props), toTopic } };
  return (
    <Action
      label={
        selected.length > 0 ? t('resendSelected', { count: selected.length }) : t('resendMatching')
      }
      title={t('resendTitle')}
      confirmLabel={t('resend')}
      icon="reset"
      variant="primary"
      disabled={props.disabled}
      onOpen={() => setToTopic(false)}
      command={commands.resend(
        group,
        selected.map(({ messageId }) => messageId),
        conditions,
        toTopic,
      )}
      preview={async () => {
        const planned = await preview('POST /dead-letters/:group/resend', input);
        if (planned.waiting === 0) throw new Error(t('nothing'));
        return planned;
      }}
      renderPreview={({ waiting, resentBefore, discarded, topics, more }) => (
        <Stack gap={4}>
          <div>
            {t(toTopic ? 'previewTopic' : 'previewGroup', {
              count: waiting,
              group,
              topics: topics.join(', '),
            })}
          </div>
          {resentBefore > 0 && <div>{t('resentBefore', { count: resentBefore })}</div>}
          {discarded > 0 && <div>{t('discardedBefore', { count: discarded })}</div>}
          {more && <div>{t('more')}</div>}
        </Stack>
      )}
      run={() => call('POST /dead-letters/:group/resend', input)}
      onDone={props.onDone}
      renderResult={({ resent, failed, failures, more }) => (
        <>
          <Notice tone={resent > 0 ? 'good' : 'neutral'}>{t('done', { count: resent })}</Notice>
          {more && <Notice tone="info">{t('more')}</Notice>}
          <Failures title={t('failed', { count: failed })} failures={failures} />
        </>
      )}
    >
      <Radio.Group
        label={t('receivers')}
        value={toTopic ? 'topic' : 'group'}
        onChange={(value) => setToTopic(value === 'topic')}
      >
        <Stack gap="xs" mt="xs">
          <Radio value="group" label={t('toGroup', { group })} description={t('toGroupHelp')} />
          <Radio value="topic" label={t('toTopic')} description={t('toTopicHelp')} />
        </Stack>
      </Radio.Group>
    </Action>
  );
}

const DISCARD = 'POST /dead-letters/:group/discard';
const FAILURES_SHOWN = 20;

function Failures({
  title,
  failures,
}: { title: string } & Pick<Response<typeof DISCARD>, 'failures'>): ReactNode {
  if (failures.length === 0) return null;
  return (
    <Notice tone="bad" title={title}>
      {failures.slice(0, FAILURES_SHOWN).map(({ messageId, message }, i) => (
        <div key={i}>
          <Mono>{messageId}</Mono>: {message}
        </div>
      ))}
    </Notice>
  );
}

/** Discards the dead letters of the preview, and none that arrive while the dialog is open. */
export function DiscardAction(props: Selection & { onDone: () => void }): ReactNode {
  const { group, selected, conditions } = props;
  const params = { group };
  const named = selected.map(({ brokerGroup, queueOffset, messageId }) => ({
    brokerGroup,
    queueOffset,
    messageId,
  }));
  const count = named.length;
  return (
    <Action
      label={count > 0 ? t('discardSelected', { count }) : t('discardMatching')}
      title={t('discardTitle')}
      confirmLabel={t('discard')}
      description={t('discardHelp', params)}
      danger
      disabled={props.disabled}
      {...(count === 0 && { confirmName: group })}
      command={commands.discard(
        group,
        named.map(({ messageId }) => messageId),
        conditions,
      )}
      preview={async () => {
        const body = count > 0 ? { letters: named } : matching(conditions);
        const planned = await preview(DISCARD, { params, body });
        if (planned.letters.length === 0) throw new Error(t('nothing'));
        return planned;
      }}
      renderPreview={({ letters, notWaiting, topics, more }) => (
        <Stack gap={4}>
          <div>
            {t('discardPreview', {
              count: letters.length,
              topics: topics.filter(Boolean).join(', ') || group,
            })}
          </div>
          {notWaiting > 0 && <div>{t('notWaiting', { count: notWaiting })}</div>}
          {more && <div>{t('more')}</div>}
        </Stack>
      )}
      run={async ({ letters, more }) => ({
        ...(await call(DISCARD, { params, body: { letters: [...letters] } })),
        more,
      })}
      onDone={props.onDone}
      renderResult={({ discarded, discardedBefore, failures, more }) => (
        <>
          <Notice tone={failures.length === 0 ? 'good' : 'neutral'}>
            {t('discardDone', { count: discarded + discardedBefore })}
          </Notice>
          {more && <Notice tone="info">{t('more')}</Notice>}
          <Failures title={t('discardFailed', { count: failures.length })} failures={failures} />
        </>
      )}
    />
  );
}

export function ExportAction(props: Selection): ReactNode {
  const { group, selected, conditions } = props;
  return (
    <Action
      label={
        selected.length > 0 ? t('exportSelected', { count: selected.length }) : messages('export')
      }
      description={t('exportHelp')}
      icon="download"
      readOnly
      disabled={props.disabled}
      command={commands.letters(group, conditions, true, true)}
      run={async () => {
        const exported = await call('POST /dead-letters/:group/export', {
          params: { group },
          body: bodyOf(props),
        });
        download(`${group}-dead-letters.json`, JSON.stringify(exported.letters, null, 2));
        return exported;
      }}
      done={({ letters, more }) => t(more ? 'exportedPart' : 'exported', { count: letters.length })}
    />
  );
}
