import { isDeepStrictEqual } from 'node:util';
import {
  metadataEntry,
  type MetadataPath,
  type MetadataValue,
  type TopicConfig,
} from '@raftmq/broker-store/schema';
import {
  groupOptions,
  modeOptions,
  type TopicAttributes,
  topicAttributes,
  topicOptions,
} from '@raftmq/protocol';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import { type ClusterMetadata } from './cluster-metadata.js';

type OptionsKind = 'options/topic' | 'options/group' | 'options/mode';

const DEFAULTS: { readonly [Kind in OptionsKind]: MetadataValue<Kind> } = {
  'options/topic': topicOptions.defaults,
  'options/group': groupOptions.defaults,
  'options/mode': modeOptions.defaults,
};

/** The options in effect. */
export function optionsOf<Kind extends OptionsKind>(
  table: MetadataTable,
  kind: Kind,
  ...path: MetadataPath<Kind>
): MetadataValue<Kind> {
  return table.get(kind, ...path) ?? DEFAULTS[kind];
}

/** Stores options for the whole cluster, unless they are in effect already. */
export async function putOptions<Kind extends OptionsKind>(
  cluster: Pick<ClusterMetadata, 'table' | 'put'>,
  kind: Kind,
  path: MetadataPath<Kind>,
  options: MetadataValue<Kind>,
): Promise<void> {
  if (isDeepStrictEqual(options, optionsOf(cluster.table, kind, ...path))) return;
  const isDefault = isDeepStrictEqual(options, DEFAULTS[kind]);
  await cluster.put(...metadataEntry(kind, path, isDefault ? null : options));
}

/** A topic with all its attributes. Those that have their default are absent. */
export function topicDefinition(
  table: MetadataTable,
  config: TopicConfig,
): TopicConfig & Partial<TopicAttributes> {
  const { name } = config;
  const stored = { ...table.get('retention', name), ...table.get('options/topic', name) };
  return { ...config, ...topicAttributes.changed(stored) };
}
