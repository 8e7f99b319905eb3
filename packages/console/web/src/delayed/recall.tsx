import { Stack } from '@mantine/core';
import type { ReactNode } from 'react';
import { commands } from '../messages/commands.js';
import { t as messages } from '../messages/texts.js';
import { Action, call, common, Facts, Mono, preview, Time } from '../ui/index.js';
import { t } from './texts.js';

export function RecallAction(props: {
  messageId: string;
  topic: string;
  variant?: 'row';
}): ReactNode {
  const { messageId: id, topic } = props;
  const input = { params: { id }, query: { topic } };
  return (
    <Action
      label={t('recall')}
      title={t('recallTitle')}
      variant={props.variant ?? 'default'}
      danger
      command={commands.recall(id, topic)}
      preview={() => preview('DELETE /delayed/:id', input)}
      renderPreview={({ messages: [first, ...others] }) => (
        <Stack gap="sm">
          <div>{t('recallPreview', { count: others.length + 1 })}</div>
          <Facts
            items={[
              [common('topic'), topic],
              [t('due'), <Time ms={first!.dueMs} />],
              [messages('keys'), first!.keys.join(' ') || common('none')],
              [messages('messageId'), <Mono>{id}</Mono>],
            ]}
          />
        </Stack>
      )}
      run={() => call('DELETE /delayed/:id', input)}
      done={() => t('recalled')}
    />
  );
}
