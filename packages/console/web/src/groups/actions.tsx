/* What you can do with a consumer group. */
import { Code, NativeSelect, NumberInput, Stack, TextInput } from '@mantine/core';
import { useSetState } from '@mantine/hooks';
import type { ReactNode } from 'react';
import {
  Action,
  call,
  common,
  Copy,
  Count,
  CreateAction,
  DeleteAction,
  EditAction,
  Facts,
  format,
  isCount,
  isName,
  Mono,
  Notice,
  parseDuration,
  preview,
  printDuration,
  type CommandArgs,
  type Response,
} from '../ui/index.js';
import type { GroupDetail } from './diagnosis.js';
import { t } from './texts.js';

type Config = GroupDetail['config'];

const DEFAULTS: Config = { name: '', fifo: false, maxAttempts: 17 };
const ATTEMPTS_MAX = 10_000;

export function retryText({ retryPolicy: policy }: Config): string {
  if (policy === undefined) return t('defaultRetries');
  if (policy.kind === 'list') return policy.waitsMs.map(format.duration).join(', ');
  const initial = format.duration(policy.initialMs);
  const max = format.duration(policy.maxMs);
  return t('exponential', { initial, max, multiplier: policy.multiplier });
}

export function startText({ consumeFrom: start }: Config): string {
  return start?.kind === 'timestamp' ? format.time(start.timestampMs) : t(start?.kind ?? 'first');
}

function formOf({ fifo, maxAttempts, retryPolicy, consumeFrom }: Config) {
  return {
    fifo,
    maxAttempts: maxAttempts as string | number,
    waits: retryPolicy?.kind === 'list' ? retryPolicy.waitsMs.map(printDuration).join(',') : '',
    start: consumeFrom?.kind ?? 'first',
  };
}

/** The form of a group's settings. `changes` and `flags` have only what differs from `config`. */
function useSettings(config: Config, orderly = false) {
  const old = formOf(config);
  const [form, set] = useSetState(old);
  const waits = form.waits.replaceAll(' ', '');
  const waitsMs = waits.split(',').map(parseDuration);
  const hasWaits = waits !== old.waits;
  const areWaitsValid = !hasWaits || !waitsMs.includes(null);
  const changes = {
    ...(form.fifo !== old.fifo && { fifo: form.fifo }),
    ...(form.maxAttempts !== old.maxAttempts && { maxAttempts: Number(form.maxAttempts) }),
    ...(hasWaits && { retryPolicy: { kind: 'list' as const, waitsMs: waitsMs as number[] } }),
    ...(form.start !== old.start &&
      form.start !== 'timestamp' && { consumeFrom: { kind: form.start } }),
  };
  const flags: CommandArgs = [
    ...('maxAttempts' in changes ? ['--max-attempts', form.maxAttempts] : []),
    ...(hasWaits ? ['--retry-waits', waits] : []),
    ...('consumeFrom' in changes ? ['--consume-from', form.start] : []),
  ];
  const fields = (
    <>
      <NativeSelect
        label={t('mode')}
        description={t('modeHelp')}
        value={String(form.fifo)}
        onChange={({ target }) => set({ fifo: target.value === 'true' })}
        data={[
          { value: 'false', label: t('concurrent') },
          { value: 'true', label: t('fifo') },
        ]}
      />
      <NumberInput
        label={t('maxAttempts')}
        description={t(orderly ? 'orderlyAttemptsHelp' : 'maxAttemptsHelp')}
        min={1}
        max={ATTEMPTS_MAX}
        allowDecimal={false}
        hideControls
        value={form.maxAttempts}
        onChange={(maxAttempts) => set({ maxAttempts })}
      />
      <TextInput
        label={t('retryWaits')}
        description={t('retryWaitsHelp')}
        placeholder={retryText(config)}
        error={!areWaitsValid && t('retryWaitsInvalid')}
        value={form.waits}
        onChange={({ target }) => set({ waits: target.value })}
      />
      <NativeSelect
        label={t('consumeFrom')}
        value={form.start}
        onChange={({ target }) => set({ start: target.value as typeof form.start })}
        data={[
          { value: 'first', label: t('first') },
          { value: 'last', label: t('last') },
          ...(old.start === 'timestamp' ? [{ value: old.start, label: startText(config) }] : []),
        ]}
      />
    </>
  );
  const valid = areWaitsValid && isCount(form.maxAttempts, ATTEMPTS_MAX);
  return { form, changes, flags, fields, valid, clear: () => set(old) };
}

export function CreateGroup(): ReactNode {
  const { form, changes, flags, ...settings } = useSettings(DEFAULTS);
  return (
    <CreateAction
      kind="group"
      label={t('create')}
      settings={settings}
      flags={[form.fifo && '--fifo', ...flags]}
      run={(name) => call('POST /groups', { body: { name, ...changes } })}
      done={(name) => t('created', { name })}
    />
  );
}

export function EditGroup({ config, orderly }: { config: Config; orderly: boolean }): ReactNode {
  const { name } = config;
  const { form, changes, flags, valid, ...settings } = useSettings(config, orderly);
  const order = 'fifo' in changes ? ['--fifo', String(form.fifo)] : [];
  return (
    <EditAction
      name={name}
      settings={{ ...settings, valid: valid && Object.keys(changes).length > 0 }}
      command={['group', 'update', name, ...order, ...flags]}
      run={() => call('PATCH /groups/:group', { params: { group: name }, body: changes })}
    />
  );
}

export function PauseGroup(props: { name: string; paused: boolean; primary?: boolean }): ReactNode {
  const { name, paused } = props;
  const body = { consumeEnabled: paused };
  return (
    <Action
      // An open dialog must not change its meaning when another operator is faster.
      key={String(paused)}
      label={t(paused ? 'resume' : 'pause')}
      icon={paused ? 'play' : 'pause'}
      variant={props.primary ? 'primary' : 'default'}
      description={t(paused ? 'resumeHelp' : 'pauseHelp')}
      command={['group', 'update', name, '--consume-enable', String(paused)]}
      run={() => call('PATCH /groups/:group', { params: { group: name }, body })}
      done={() => t(paused ? 'resumed' : 'pausedDone', { name })}
    />
  );
}

export function DeleteGroup({ name }: { name: string }): ReactNode {
  const input = { params: { group: name } };
  return (
    <DeleteAction
      kind="group"
      name={name}
      description={t('deleteHelp')}
      preview={() => preview('DELETE /groups/:group', input)}
      renderPreview={({ group }) => (
        <>
          {group.members > 0 && (
            <Notice tone="warn">{t('deleteMembers', { count: group.members })}</Notice>
          )}
          <Facts
            items={[
              [t('topics'), group.topics.join(', ') || common('none')],
              [common('lag'), <Count value={group.lag} estimated={group.lagEstimated} />],
              [t('deadLetters'), <Count value={group.deadLetters} />],
            ]}
          />
        </>
      )}
      run={() => call('DELETE /groups/:group', input)}
      done={() => t('deleted', { name })}
    />
  );
}

export function StackDump(props: { group: string; clientId: string; inRow?: boolean }): ReactNode {
  const { group, clientId } = props;
  return (
    <Action
      label={t('stack')}
      description={t('stackHelp')}
      variant={props.inRow ? 'row' : 'default'}
      readOnly
      wide
      command={['consumer', 'stack', '--group', group, '--client', clientId]}
      run={() => call('POST /groups/:group/stack', { params: { group }, body: { clientId } })}
      renderResult={({ stack }) => (
        <>
          <div className="row">
            <Mono>{clientId}</Mono>
            <Copy value={stack} />
          </div>
          <Code block mah="60vh" tabIndex={0}>
            {stack}
          </Code>
        </>
      )}
    />
  );
}

type ResetResult = Response<'POST /groups/:group/reset'>;

function ResetPreview({ redelivered, skipped }: ResetResult): ReactNode {
  if (redelivered + skipped === 0) return <strong>{t('unchanged')}</strong>;
  return (
    <Stack gap={2}>
      {redelivered > 0 && <strong>{t('redelivered', { count: redelivered })}</strong>}
      {skipped > 0 && <strong>{t('skipped', { count: skipped })}</strong>}
      <span className="description">{t('resetFilterHelp')}</span>
    </Stack>
  );
}

function resetDone(name: string, { unreachedClients: names }: ResetResult): string {
  const unreached = names.length === 0 ? '' : ` ${t('unreached', { names: names.join(', ') })}`;
  return t('resetDone', { name }) + unreached;
}

type ResetTo = 'ago' | 'time' | 'beginning' | 'end';

export function ResetOffsets(props: { name: string; topics: readonly string[] }): ReactNode {
  const { name, topics } = props;
  const initial = { topic: topics[0] ?? '', to: 'ago' as ResetTo, ago: '1h', time: '' };
  const [{ topic, to, ago, time }, set] = useSetState(initial);
  const agoMs = parseDuration(ago);
  const timeMs = Date.parse(time);
  const isTime = timeMs >= 0;
  const position = { ago, time: isTime ? new Date(timeMs).toISOString() : 'TIME' };
  const input = () => ({
    params: { group: name },
    body:
      to === 'beginning' || to === 'end'
        ? { topic, to }
        : {
            topic,
            to: 'timestamp' as const,
            timestampMs: to === 'ago' ? Math.max(0, Date.now() - agoMs!) : timeMs,
          },
  });
  const target = to === 'ago' || to === 'time' ? position[to] : to;
  return (
    <Action
      label={t('reset')}
      description={t('resetHelp')}
      icon="reset"
      onOpen={() => set(initial)}
      valid={isName(topic) && (to !== 'ago' || agoMs !== null) && (to !== 'time' || isTime)}
      command={['consumer', 'reset', '--group', name, '--topic', topic || 'TOPIC', '--to', target]}
      preview={() => preview('POST /groups/:group/reset', input())}
      renderPreview={ResetPreview}
      run={() => call('POST /groups/:group/reset', input())}
      done={(result) => resetDone(name, result)}
    >
      {topics.length > 0 ? (
        <NativeSelect
          label={common('topic')}
          data={[...topics]}
          value={topic}
          onChange={({ target }) => set({ topic: target.value })}
        />
      ) : (
        <TextInput
          label={common('topic')}
          value={topic}
          onChange={({ target }) => set({ topic: target.value.trim() })}
        />
      )}
      <NativeSelect
        label={t('resetTo')}
        value={to}
        onChange={({ target }) => set({ to: target.value as ResetTo })}
        data={[
          { value: 'ago', label: t('toAgo') },
          { value: 'time', label: t('toTime') },
          { value: 'beginning', label: t('toBeginning') },
          { value: 'end', label: t('toEnd') },
        ]}
      />
      {to === 'ago' && (
        <TextInput
          label={t('howLongAgo')}
          description={t('durationHelp')}
          error={agoMs === null}
          value={ago}
          onChange={({ target }) => set({ ago: target.value.trim() })}
        />
      )}
      {to === 'time' && (
        <TextInput
          type="datetime-local"
          step={1}
          label={t('localTime')}
          value={time}
          onChange={({ target }) => set({ time: target.value })}
        />
      )}
    </Action>
  );
}
