/* A consumer group beside its canary lane. */
import { Checkbox, NativeSelect, NumberInput, Stack, TextInput } from '@mantine/core';
import { useSetState } from '@mantine/hooks';
import type { Lane } from '@raftmq/client';
import type { ReactNode } from 'react';
import {
  Action,
  call,
  common,
  Count,
  DataTable,
  Duration,
  Facts,
  format,
  GroupLink,
  isCount,
  isName,
  Loaded,
  Mono,
  Notice,
  Panel,
  preview,
  Rate,
  Status,
  statusOf,
  useApi,
} from '../ui/index.js';
import { DiagnosisBadge, type GroupSummary } from './diagnosis.js';
import { t } from './texts.js';

const TONES = { opening: 'info', open: 'good', closing: 'info', closed: 'neutral' } as const;

export function LanePanel({ lane }: { lane: Lane }): ReactNode {
  const { name, group, where, percent, state, problem } = lane;
  const actions = state.startsWith('open') && (
    <>
      <OpenLane group={group} lane={lane} />
      <CloseLane {...lane} />
    </>
  );
  return (
    <Panel title={t('canaryLane')} description={t('laneOf', { name, group })} actions={actions}>
      <Stack>
        <Facts
          items={[
            [
              t('rule'),
              where === null ? t('percentRule', { percent: percent! }) : <Mono>{where}</Mono>,
            ],
            [common('status'), <Status tone={TONES[state]}>{t(`lane-${state}`)}</Status>],
            state === 'closing' && [t('remaining'), <Count value={lane.remaining} />],
            problem !== null && [t('laneProblem'), problem, 'wide'],
          ]}
        />
        {state !== 'closed' && <Comparison name={name} />}
      </Stack>
    </Panel>
  );
}

function Failures({ lastMinute: { succeeded, failed } }: GroupSummary): ReactNode {
  return (
    <>
      <Count value={failed} />
      {failed > 0 && (
        <div className="description">{format.percent(failed / (succeeded + failed))}</div>
      )}
    </>
  );
}

function Lag({ lag, lagEstimated, lagMs }: GroupSummary): ReactNode {
  return (
    <>
      <Count value={lag} estimated={lagEstimated} />
      {lag > 0 && (
        <div className="description">
          <Duration ms={lagMs} />
        </div>
      )}
    </>
  );
}

function Comparison({ name }: { name: string }): ReactNode {
  const query = useApi('GET /lanes/:lane', { params: { lane: name } });
  // The brokers do not list a lane that the user may not get.
  if ([403, 404].includes(statusOf(query.error) ?? 0))
    return <Notice tone="info">{t('laneHidden')}</Notice>;
  const count = (id: string, header: string, value: (row: GroupSummary) => number) => ({
    id,
    header,
    numeric: true,
    cell: (row: GroupSummary) => <Count value={value(row)} />,
  });
  return (
    <Loaded query={query}>
      {({ group, canary }) => (
        <div>
          <DataTable
            label={t('canaryLane')}
            rows={[group, canary]}
            rowId={(row) => row.name}
            columns={[
              { id: 'name', header: common('group'), cell: (row) => <GroupLink name={row.name} /> },
              {
                id: 'state',
                header: common('status'),
                cell: (row) => <DiagnosisBadge diagnosis={row.diagnosis} />,
              },
              count('members', t('members'), (row) => row.members),
              {
                id: 'rate',
                header: common('consumed'),
                numeric: true,
                cell: (row) => <Rate value={row.outRate} />,
              },
              count('succeeded', t('succeeded'), (row) => row.lastMinute.succeeded),
              { id: 'failed', header: t('failed'), numeric: true, cell: Failures },
              count('retrying', t('retrying'), (row) => row.retrying),
              count('dead-letters', t('deadLetters'), (row) => row.deadLetters),
              { id: 'lag', header: common('lag'), numeric: true, cell: Lag },
            ]}
          />
          <div className="description">{t('outcomesHelp')}</div>
        </div>
      )}
    </Loaded>
  );
}

/** Opens a lane of a group, or changes the rule of `lane`. */
export function OpenLane({ group, lane }: { group: string; lane?: Lane }): ReactNode {
  const initial = {
    name: lane?.name ?? `${group}-canary`,
    by: lane?.where ? 'where' : 'percent',
    where: lane?.where ?? '',
    percent: (lane?.percent ?? 5) as string | number,
    unordered: false,
  };
  const [{ name, by, where, percent, unordered }, set] = useSetState(initial);
  const isPercent = by === 'percent';
  const rule = isPercent ? { percent: Number(percent) } : { where };
  const input = { params: { lane: name }, body: { group, ...rule, unordered } };
  const flags = isPercent ? ['--percent', percent || 'N'] : ['--where', where || 'EXPRESSION'];
  if (unordered) flags.push('--unordered');
  return (
    <Action
      label={t(lane ? 'changeRule' : 'openLane')}
      description={t(lane ? 'changeRuleHelp' : 'openLaneHelp')}
      icon={lane ? 'edit' : 'plus'}
      onOpen={() => set(initial)}
      valid={isName(name) && (isPercent ? isCount(percent, 100) : where.trim() !== '')}
      command={['lane', 'open', name || 'NAME', '--of', group, ...flags]}
      preview={() => preview('PUT /lanes/:lane', input)}
      renderPreview={() =>
        t(isPercent ? 'percentPreview' : 'wherePreview', { name, group, percent, where })
      }
      run={() => call('PUT /lanes/:lane', input)}
      done={() => t(lane ? 'ruleChanged' : 'laneOpened', { name })}
    >
      {lane === undefined && (
        <TextInput
          label={t('laneName')}
          error={name !== '' && !isName(name) && common('nameInvalid')}
          value={name}
          onChange={({ target }) => set({ name: target.value.trim() })}
        />
      )}
      <NativeSelect
        label={t('rule')}
        value={by}
        onChange={({ target }) => set({ by: target.value })}
        data={[
          { value: 'percent', label: t('byPercent') },
          { value: 'where', label: t('byWhere') },
        ]}
      />
      {isPercent ? (
        <NumberInput
          label={t('percent')}
          description={t('percentHelp')}
          min={1}
          max={100}
          allowDecimal={false}
          hideControls
          value={percent}
          onChange={(value) => set({ percent: value })}
        />
      ) : (
        <TextInput
          label={t('where')}
          placeholder="env = 'canary'"
          value={where}
          onChange={({ target }) => set({ where: target.value })}
        />
      )}
      {lane === undefined && (
        <Checkbox
          label={t('laneUnordered')}
          description={t('laneUnorderedHelp')}
          checked={unordered}
          onChange={({ target }) => set({ unordered: target.checked })}
        />
      )}
    </Action>
  );
}

function CloseLane({ name, group }: Lane): ReactNode {
  const input = { params: { lane: name } };
  return (
    <Action
      label={t('closeLane')}
      description={t('closeLaneHelp', { name, group })}
      icon="close"
      command={['lane', 'close', name]}
      preview={() => preview('POST /lanes/:lane/close', input)}
      renderPreview={({ canary }) => (
        <Stack gap="sm">
          {canary.members > 0 && <Notice tone="warn">{t('canaryRuns')}</Notice>}
          <Facts
            items={[
              [common('lag'), <Count value={canary.lag} estimated={canary.lagEstimated} />],
              [t('retrying'), <Count value={canary.retrying} />],
              [t('deadLetters'), <Count value={canary.deadLetters} />],
            ]}
          />
        </Stack>
      )}
      run={() => call('POST /lanes/:lane/close', input)}
      done={({ state }) => t(state === 'closed' ? 'laneClosed' : 'laneClosing', { name })}
    />
  );
}
