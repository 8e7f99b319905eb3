import {
  ActionIcon,
  Button,
  Group,
  NumberInput,
  Select,
  SimpleGrid,
  Stack,
  Textarea,
  TextInput,
} from '@mantine/core';
import { useSetState } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { useState, type ReactNode } from 'react';
import {
  Action,
  call,
  Facts,
  Icon,
  Loading,
  MessageLink,
  Notice,
  common,
  useApi,
} from '../ui/index.js';
import { commands } from './commands.js';
import { TopicInput } from './lists.js';
import type { Message } from './message-table.js';
import { t } from './texts.js';

interface Form {
  topic: string;
  /** Null keeps the body of the original. */
  body: string | null;
  tag: string;
  keys: string;
  properties: readonly (readonly [name: string, value: string])[];
  messageGroup: string;
  delaySeconds: string | number;
  liteTopic: string;
  priority: string | number;
  transaction: 'commit' | 'rollback' | 'open';
}

type SetForm = (changes: Partial<Form>) => void;

/** A longer text makes a text area slow to type in. */
const EDITABLE_BYTES_MAX = 65_536;

/** The broker adds these to dead letters and half messages, so they are not true of a copy. */
const BROKER_PROPERTY = /^(DLQ_|__transactionId__$)/;

const formOf = (topic: string, copyOf: Message | undefined): Form => ({
  topic,
  body: copyOf === undefined ? '' : null,
  tag: copyOf?.tag ?? '',
  keys: copyOf?.keys.join(' ') ?? '',
  properties: Object.entries(copyOf?.userProperties ?? {}).filter(
    ([name]) => !BROKER_PROPERTY.test(name),
  ),
  messageGroup: copyOf?.messageGroup ?? '',
  delaySeconds: 60,
  liteTopic: '',
  priority: 0,
  transaction: 'commit',
});

/** The fields that a topic of this type requires. */
function fieldsFor(type: string | undefined, form: Form) {
  if (type === 'FIFO' || (type === 'MIXED' && form.messageGroup !== ''))
    return { messageGroup: form.messageGroup };
  if (type === 'DELAY') return { delayMs: Math.round(Number(form.delaySeconds) * 1_000) };
  if (type === 'LITE') return { liteTopic: form.liteTopic };
  if (type === 'PRIORITY') return { priority: Number(form.priority) };
  return type === 'TRANSACTION' ? { transaction: form.transaction } : {};
}

/** The button and dialog that send a new message, or an edited copy of a stored one. */
export function SendAction(props: {
  topic?: string;
  copyOf?: Message;
  variant?: 'primary' | 'default';
}): ReactNode {
  const { topic = '', copyOf } = props;
  const [form, set] = useSetState(formOf(topic, copyOf));
  const [isOpened, setOpened] = useState(false);
  const details = useApi(
    'GET /topics/:topic',
    { params: { topic: form.topic } },
    { refreshMs: false, enabled: isOpened && form.topic !== '' },
  );
  const whole = useQuery({
    queryKey: ['whole message', copyOf?.brokerGroup, copyOf?.position],
    queryFn: () => wholeMessage(copyOf!),
    enabled: isOpened && copyOf !== undefined,
    staleTime: Infinity,
    gcTime: 0,
  });
  const original = whole.data;
  const type = details.data?.summary.type;
  const text = form.body ?? original?.body ?? undefined;
  const body = {
    body: text,
    bodyBase64: text === undefined ? (original?.bodyBase64 ?? undefined) : undefined,
    tag: form.tag || undefined,
    keys: form.keys.split(/\s+/).filter(Boolean),
    properties: Object.fromEntries(form.properties.filter((pair) => pair.join('') !== '')),
    ...fieldsFor(type, form),
  };
  const names = form.properties.map(([name]) => name).filter(Boolean);
  const hasRepeatedName = new Set(names).size < names.length;
  return (
    <Action
      label={t(copyOf ? 'sendCopy' : 'sendMessage')}
      confirmLabel={t('send')}
      description={copyOf && t('sendCopyHelp')}
      icon="send"
      variant={props.variant ?? 'default'}
      wide
      onOpen={() => {
        setOpened(true);
        set(copyOf ? formOf(topic, copyOf) : { topic });
      }}
      command={commands.send(form.topic || 'TOPIC', body)}
      valid={
        form.topic !== '' &&
        !details.isLoading &&
        !hasRepeatedName &&
        Boolean(text ?? body.bodyBase64)
      }
      run={() => call('POST /topics/:topic/messages', { params: { topic: form.topic }, body })}
      renderResult={(sent) => (
        <>
          <Notice tone="good">{t('sent', { topic: sent.topic })}</Notice>
          <Facts
            items={[
              [t('messageId'), <MessageLink id={sent.messageId} topic={sent.topic} />],
              [common('brokerGroup'), sent.brokerGroup],
            ]}
          />
        </>
      )}
    >
      <SimpleGrid cols={{ base: 1, sm: 3 }}>
        <TopicInput
          required
          placeholder=""
          value={form.topic}
          onChange={(name) => set({ topic: name })}
        />
        <TextInput
          label={t('tag')}
          value={form.tag}
          onChange={({ target }) => set({ tag: target.value })}
        />
        <TextInput
          label={t('keys')}
          placeholder={t('keysHint')}
          value={form.keys}
          onChange={({ target }) => set({ keys: target.value })}
        />
        <TypeFields type={type} form={form} set={set} />
      </SimpleGrid>
      {whole.isError && <Notice tone="bad">{whole.error.message}</Notice>}
      {whole.isLoading && <Loading />}
      {original && (original.body === null || original.bodySize > EDITABLE_BYTES_MAX) ? (
        <Notice tone="info">{t('bodyKept')}</Notice>
      ) : (
        text !== undefined && (
          <Textarea
            label={t('body')}
            required
            data-autofocus={topic !== '' || undefined}
            rows={7}
            resize="vertical"
            spellCheck={false}
            classNames={{ input: 'mono' }}
            value={text}
            onChange={({ target }) => set({ body: target.value })}
          />
        )
      )}
      <Properties form={form} set={set} />
      {hasRepeatedName && <Notice tone="warn">{t('repeatedProperty')}</Notice>}
    </Action>
  );
}

/** Loads a message again, with all of its body. */
export async function wholeMessage(message: Message): Promise<Message> {
  if (message.bodyComplete) return message;
  const { messages } = await call('GET /messages/:id', {
    params: { id: message.offsetMessageId },
    query: { topic: message.topic },
  });
  const whole = messages.find(({ position }) => position === message.position);
  if (!whole?.bodyComplete) throw new Error(t('bodyUnavailable'));
  return whole;
}

function TypeFields({
  type,
  form,
  set,
}: {
  type: string | undefined;
  form: Form;
  set: SetForm;
}): ReactNode {
  if (type === 'FIFO' || type === 'MIXED')
    return (
      <TextInput
        label={t('messageGroup')}
        required={type === 'FIFO'}
        value={form.messageGroup}
        onChange={({ target }) => set({ messageGroup: target.value })}
      />
    );
  if (type === 'DELAY')
    return (
      <NumberInput
        label={t('delaySeconds')}
        required
        hideControls
        min={0}
        value={form.delaySeconds}
        onChange={(delaySeconds) => set({ delaySeconds })}
      />
    );
  if (type === 'LITE')
    return (
      <TextInput
        label={t('liteTopic')}
        required
        value={form.liteTopic}
        onChange={({ target }) => set({ liteTopic: target.value })}
      />
    );
  if (type === 'PRIORITY')
    return (
      <NumberInput
        label={t('priority')}
        required
        hideControls
        min={0}
        allowDecimal={false}
        value={form.priority}
        onChange={(priority) => set({ priority })}
      />
    );
  if (type !== 'TRANSACTION') return null;
  const decisions = (['commit', 'rollback', 'open'] as const).map((value) => ({
    value,
    label: t(`then_${value}`),
  }));
  return (
    <Select
      label={t('transaction')}
      allowDeselect={false}
      data={decisions}
      value={form.transaction}
      onChange={(value) => set({ transaction: value! })}
    />
  );
}

function Properties({ form: { properties }, set }: { form: Form; set: SetForm }): ReactNode {
  const change = (at: number, ...pairs: (readonly [string, string])[]): void =>
    set({ properties: [...properties.slice(0, at), ...pairs, ...properties.slice(at + 1)] });
  return (
    <Stack gap="xs" align="flex-start">
      {properties.map(([name, value], i) => (
        <Group key={i} gap="xs" w="100%" wrap="nowrap">
          <TextInput
            flex={1}
            aria-label={t('propertyName')}
            placeholder={t('propertyName')}
            value={name}
            onChange={({ target }) => change(i, [target.value, value])}
          />
          <TextInput
            flex={2}
            aria-label={t('propertyValue')}
            placeholder={t('propertyValue')}
            value={value}
            onChange={({ target }) => change(i, [name, target.value])}
          />
          <ActionIcon
            variant="subtle"
            color="gray"
            aria-label={t('removeProperty')}
            onClick={() => change(i)}
          >
            <Icon name="close" />
          </ActionIcon>
        </Group>
      ))}
      <Button
        variant="subtle"
        size="compact-sm"
        leftSection={<Icon name="plus" />}
        onClick={() => change(properties.length, ['', ''])}
      >
        {t('addProperty')}
      </Button>
    </Stack>
  );
}
