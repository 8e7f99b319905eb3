/* What you can do for a consumer group whose messages fail. */
import { NumberInput, Stack } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { BodyView } from '../messages/body.js';
import {
  Action,
  call,
  common,
  Count,
  Duration,
  Facts,
  isCount,
  Mono,
  Notice,
  type Response,
} from '../ui/index.js';
import { t } from './texts.js';

const RETRIES_PER_SECOND = { default: 100, max: 1_000_000 };

function Blocker({ head, message }: Response<'GET /groups/:group/blocker'>): ReactNode {
  const { brokerGroup, queueId, queueOffset } = head;
  return (
    <Stack gap="sm">
      <Facts
        items={[
          [t('blockingMessage'), <Mono>{head.messageId}</Mono>, 'wide'],
          [common('topic'), head.topic],
          [t('position'), t('place', { brokerGroup, queueId, queueOffset })],
          [t('blockedFor'), <Duration ms={head.waitingMs} />],
          [t('behind'), <Count value={head.behind} />],
          message.keys.length > 0 && [t('keys'), <Mono>{message.keys.join(' ')}</Mono>, 'wide'],
        ]}
      />
      {head.mayBeInBatch && <Notice tone="warn">{t('skipInBatch')}</Notice>}
      <BodyView message={message} />
    </Stack>
  );
}

/** Skips the message of the preview, and none that takes its place while the dialog is open. */
export function SkipMessage({ name, inRow }: { name: string; inRow?: boolean }): ReactNode {
  const params = { group: name };
  return (
    <Action
      label={t('skip')}
      description={t('skipHelp', { name })}
      variant={inRow ? 'row' : 'default'}
      danger
      command={['consumer', 'skip', name]}
      preview={() => call('GET /groups/:group/blocker', { params })}
      previewedArgs={({ head }) => [head.messageId]}
      renderPreview={Blocker}
      run={({ head: { brokerGroup, topic, queueId, queueOffset, messageId } }) =>
        call('POST /groups/:group/skip', {
          params,
          body: { brokerGroup, topic, queueId, queueOffset, messageId },
        })
      }
      done={({ skipped, unreachedClients: names }) =>
        t(skipped ? 'skipDone' : 'skipPassed', { name }) +
        (names.length === 0 ? '' : ` ${t('unreached', { names: names.join(', ') })}`)
      }
    />
  );
}

export function RetryNow({ name, retrying }: { name: string; retrying: number }): ReactNode {
  const [rate, setRate] = useState<string | number>(RETRIES_PER_SECOND.default);
  const input = { params: { group: name }, body: { perSecond: Number(rate) } };
  return (
    <Action
      label={t('retryNow')}
      description={t('retryNowHelp', { count: retrying })}
      icon="clock"
      valid={isCount(rate, RETRIES_PER_SECOND.max)}
      command={['consumer', 'retry', name, '--rate', rate || 'N']}
      run={() => call('POST /groups/:group/retry', input)}
      done={({ count, complete }) => t(complete ? 'retried' : 'retriedPart', { count })}
    >
      <NumberInput
        label={t('retryRate')}
        description={t('retryRateHelp')}
        min={1}
        max={RETRIES_PER_SECOND.max}
        allowDecimal={false}
        hideControls
        value={rate}
        onChange={setRate}
      />
    </Action>
  );
}
