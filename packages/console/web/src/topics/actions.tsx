/* What you can do with a topic. */
import { NativeSelect, NumberInput, TextInput } from '@mantine/core';
import { useSetState } from '@mantine/hooks';
import { useState, type ReactNode } from 'react';
import {
  Action,
  Bytes,
  call,
  common,
  Count,
  CreateAction,
  DeleteAction,
  EditAction,
  Facts,
  isCount,
  parseDuration,
  parseSize,
  preview,
  printDuration,
  printSize,
  Rate,
  type Response,
} from '../ui/index.js';
import { permissionText, t } from './texts.js';

export type TopicDetail = Response<'GET /topics/:topic'>;
type Config = TopicDetail['config'];

const TYPES = ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'MIXED', 'LITE', 'PRIORITY'] as const;
const DEFAULTS: Config = { name: '', type: 'NORMAL', queues: 8, permission: 6 };
const QUEUES_MAX = 1_024;

function useSettings(config: Config) {
  const initial = { ...config, queues: config.queues as string | number };
  const [form, set] = useSetState(initial);
  const { type, queues, permission } = form;
  const fields = (
    <>
      <NativeSelect
        label={common('type')}
        description={t('typeHelp')}
        data={TYPES.map((value) => ({ value, label: `${value} · ${t(value)}` }))}
        value={type}
        onChange={({ target }) => set({ type: target.value as typeof type })}
      />
      <NumberInput
        label={t('queuesEach')}
        description={config.name !== '' && Number(queues) < config.queues && t('fewerQueues')}
        min={1}
        max={QUEUES_MAX}
        allowDecimal={false}
        hideControls
        value={queues}
        onChange={(value) => set({ queues: value })}
      />
      <NativeSelect
        label={t('permission')}
        data={[6, 4, 2, 0].map((bits) => ({ value: String(bits), label: permissionText(bits) }))}
        value={permission}
        onChange={({ target }) => set({ permission: Number(target.value) })}
      />
    </>
  );
  return {
    fields,
    body: { type, queues: Number(queues), permission: permission as 6 | 4 | 2 | 0 },
    flags: ['--type', type, '--queues', queues, '--perm', permission],
    valid: isCount(queues, QUEUES_MAX),
    clear: () => set(initial),
  };
}

export function CreateTopic(): ReactNode {
  const { body, flags, ...settings } = useSettings(DEFAULTS);
  return (
    <CreateAction
      kind="topic"
      label={t('create')}
      settings={settings}
      flags={flags}
      run={(name) => call('POST /topics', { body: { name, ...body } })}
      done={(name) => t('created', { name })}
    />
  );
}

export function EditTopic({ config }: { config: Config }): ReactNode {
  const { name } = config;
  const { body, flags, ...settings } = useSettings(config);
  return (
    <EditAction
      name={name}
      settings={settings}
      command={['topic', 'create', name, ...flags]}
      run={() => call('PATCH /topics/:topic', { params: { topic: name }, body })}
    />
  );
}

/** An optional limit: 0 if the text is empty, and null if it is invalid or zero. */
const limitOf = (text: string, parse: (text: string) => number | null): number | null =>
  text === '' ? 0 : parse(text) || null;

/** `UNLIMITED_RETENTION_MS` of the client, from which the web app imports only types. */
export const UNLIMITED_MS = Number.MAX_SAFE_INTEGER;
const parseAge = (text: string): number | null =>
  text === 'unlimited' ? UNLIMITED_MS : parseDuration(text);
const printAge = (ageMs: number): string =>
  ageMs === UNLIMITED_MS ? 'unlimited' : printDuration(ageMs);

export function ChangeRetention({ config: { name }, retention }: TopicDetail): ReactNode {
  const initial = {
    age: retention.retentionMs === 0 ? '' : printAge(retention.retentionMs),
    size: retention.retentionBytes === 0 ? '' : printSize(retention.retentionBytes),
  };
  const [{ age, size }, set] = useSetState(initial);
  const retentionMs = limitOf(age, parseAge);
  const retentionBytes = limitOf(size, parseSize);
  const input = {
    params: { topic: name },
    body: { retentionMs: retentionMs!, retentionBytes: retentionBytes! },
  };
  return (
    <Action
      label={t('changeRetention')}
      confirmLabel={common('save')}
      description={t('retentionHelp')}
      onOpen={() => set(initial)}
      valid={retentionMs !== null && retentionBytes !== null}
      command={['topic', 'retention', name, '--age', age || 'none', '--size', size || 'none']}
      preview={() => preview('PUT /topics/:topic/retention', input)}
      renderPreview={({ tooOld, excessBytes }) => (
        <Facts
          items={[
            [t('tooOld'), <Count value={tooOld} />],
            [t('excess'), <Bytes value={excessBytes} estimated={excessBytes !== 0} />],
          ]}
        />
      )}
      run={() => call('PUT /topics/:topic/retention', input)}
      done={() => common('saved', { name })}
    >
      <TextInput
        label={t('maxAge')}
        description={t('maxAgeHelp')}
        error={retentionMs === null}
        value={age}
        onChange={({ target }) => set({ age: target.value.trim() })}
      />
      <TextInput
        label={t('maxSize')}
        description={t('maxSizeHelp')}
        error={retentionBytes === null}
        value={size}
        onChange={({ target }) => set({ size: target.value.trim() })}
      />
    </Action>
  );
}

export function PurgeTopic({ name }: { name: string }): ReactNode {
  const [age, setAge] = useState('');
  const ageMs = limitOf(age, parseDuration);
  const input = () => ({
    params: { topic: name },
    body: age === '' ? {} : { beforeMs: Math.max(0, Date.now() - ageMs!) },
  });
  const notPurged = (missing: readonly { brokerGroup: string }[]): string =>
    missing.length === 0
      ? ''
      : t('notPurged', { names: missing.map((one) => one.brokerGroup).join(', ') });
  return (
    <Action
      label={t('purge')}
      title={t('purgeTitle', { name })}
      description={t('purgeHelp')}
      danger
      confirmName={name}
      onOpen={() => setAge('')}
      valid={ageMs !== null}
      command={['topic', 'purge', name, ...(age === '' ? [] : ['--before', age])]}
      preview={() => preview('POST /topics/:topic/purge', input())}
      renderPreview={({ messages }) => <strong>{t('willPurge', { count: messages })}</strong>}
      run={() => call('POST /topics/:topic/purge', input())}
      done={({ messages, missing }) => `${t('purged', { count: messages })} ${notPurged(missing)}`}
    >
      <TextInput
        label={t('olderThan')}
        description={t('olderThanHelp')}
        error={ageMs === null}
        value={age}
        onChange={({ target }) => setAge(target.value.trim())}
      />
    </Action>
  );
}

export function DeleteTopic({ name }: { name: string }): ReactNode {
  const input = { params: { topic: name } };
  return (
    <DeleteAction
      kind="topic"
      name={name}
      description={t('deleteHelp')}
      preview={() => preview('DELETE /topics/:topic', input)}
      renderPreview={({ topic }) => (
        <Facts
          items={[
            [t('messages'), <Count value={topic.messages} />],
            [common('sent'), <Rate value={topic.inRate} />],
            [t('groups'), <Count value={topic.consumerGroups} />],
            [t('maxLag'), <Count value={topic.maxLag} />],
          ]}
        />
      )}
      run={() => call('DELETE /topics/:topic', input)}
      done={() => t('deleted', { name })}
    />
  );
}
