import { NativeSelect } from '@mantine/core';
import type { NodeInfo } from '@raftmq/client';
import { useState, type ReactNode } from 'react';
import {
  Action,
  Bytes,
  call,
  Count,
  Duration,
  Facts,
  format,
  Meter,
  Mono,
  Panel,
  preview,
  Status,
  Unknown,
  usageTone,
  type Tone,
} from '../ui/index.js';
import { t } from './texts.js';

/** The replicas of each broker group. */
export const byBrokerGroup = (nodes: readonly NodeInfo[]): [string, NodeInfo[]][] =>
  [...new Set(nodes.map(({ brokerGroup }) => brokerGroup))].map((name) => [
    name,
    nodes.filter(({ brokerGroup }) => brokerGroup === name),
  ]);

export function Availability({ nodes }: { nodes: readonly NodeInfo[] }): ReactNode {
  if (!nodes.some(({ role }) => role === 'leader')) {
    // A replica that refuses the console may be the leader.
    if (nodes.every(({ up }) => up) && nodes.some((node) => roleOf(node) === 'refuses'))
      return <Status tone="warn">{t('leaderUnknown')}</Status>;
    return <Status tone="bad">{t('unavailable')}</Status>;
  }
  if (nodes.some(({ up }) => !up)) return <Status tone="warn">{t('degraded')}</Status>;
  return <Status tone="good">{t('available')}</Status>;
}

/** The key of the text for the role. `unknown` is a replica that is down. */
export const roleOf = ({ up, role }: NodeInfo): NodeInfo['role'] | 'refuses' =>
  up && role === 'unknown' ? 'refuses' : role;

export const roleTone = ({ up, role }: NodeInfo): Tone =>
  role === 'leader' ? 'good' : role === 'follower' ? 'neutral' : up ? 'warn' : 'bad';

export function BrokerGroup({
  name,
  nodes,
}: {
  name: string;
  nodes: readonly NodeInfo[];
}): ReactNode {
  const terms = nodes.flatMap(({ term }) => term ?? []);
  return (
    <Panel
      title={
        <span className="row">
          {name} <Availability nodes={nodes} />
        </span>
      }
      description={t('groupSummary', {
        term: format.count(terms.length > 0 ? Math.max(...terms) : null),
        up: nodes.filter(({ up }) => up).length,
        all: nodes.length,
      })}
      actions={nodes.length > 1 && <Transfer name={name} nodes={nodes} />}
    >
      <ul className="replicas" aria-label={t('replicasOf', { group: name })}>
        {nodes.map((node) => (
          <Replica key={node.nodeId} node={node} />
        ))}
      </ul>
    </Panel>
  );
}

function Replica({ node }: { node: NodeInfo }): ReactNode {
  const { facts } = node;
  return (
    <li data-role={roleOf(node)}>
      <div className="replica-head">
        <div>
          <b>{t('replica', { id: node.nodeId })}</b>
          <div className="description">
            <Mono>{node.address}</Mono>
          </div>
          {node.heldAddress !== null && (
            <div className="description">{t('holds', { address: node.heldAddress })}</div>
          )}
        </div>
        <Status tone={roleTone(node)}>{t(roleOf(node))}</Status>
      </div>
      {node.refusal !== undefined && <div className="description">{node.refusal}</div>}
      <Facts
        items={[
          [t('behind'), <Count value={node.lagEntries} />],
          [t('uptime'), <Duration ms={facts?.uptimeMs} />],
          [t('logSize'), <Bytes value={facts?.logBytes} />],
          [t('archiveSize'), <Bytes value={facts?.archiveBytes} />],
          [t('disk'), facts ? usage(facts.diskUsedBytes, facts.diskTotalBytes) : <Unknown />],
          [t('memory'), facts ? usage(facts.memoryUsedBytes, facts.memoryLimitBytes) : <Unknown />],
          [t('formatVersion'), formatOf(node)],
          [t('version'), facts?.version ?? <Unknown />, 'wide'],
        ]}
      />
    </li>
  );
}

function formatOf({ formatVersion: version, formatVersionMax: max }: NodeInfo): ReactNode {
  if (version === null || max === null) return <Unknown />;
  return version < max ? t('formatPending', { version, max }) : version;
}

const usage = (used: number, total: number): ReactNode => (
  <>
    {t('usage', { used: format.bytes(used), total: format.bytes(total) })}
    <Meter ratio={used / total} tone={usageTone(used / total)} />
  </>
);

const TRANSFER = 'POST /cluster/broker-groups/:name/transfer-leadership';

function Transfer({ name, nodes }: { name: string; nodes: readonly NodeInfo[] }): ReactNode {
  const [to, setTo] = useState('');
  const input = { params: { name }, body: { to: to === '' ? undefined : Number(to) } };
  const followers = nodes.filter(({ role }) => role === 'follower');
  return (
    <Action
      label={t('transfer')}
      title={t('transferTitle', { group: name })}
      description={t('transferHelp')}
      icon="leader"
      disabled={followers.length === 0}
      onOpen={() => setTo('')}
      command={['raft', 'transfer', name, ...(to === '' ? [] : ['--to', to])]}
      preview={() => preview(TRANSFER, input)}
      renderPreview={({ from, candidates }) =>
        t('transferPreview', {
          from: from.nodeId,
          to: candidates.map(({ nodeId }) => nodeId).join(' / '),
        })
      }
      run={() => call(TRANSFER, input)}
      done={() => t('transferred', { group: name })}
    >
      <NativeSelect
        label={t('newLeader')}
        value={to}
        onChange={({ target }) => setTo(target.value)}
        data={[
          { value: '', label: t('bestFollower') },
          ...followers.map(({ nodeId }) => ({
            value: String(nodeId),
            label: t('replica', { id: nodeId }),
          })),
        ]}
      />
    </Action>
  );
}
