import { isDeepStrictEqual } from 'node:util';
import { isNewer, type MetadataTable } from '../../state/tables/metadata-table.js';

/** The settings that only RocketMQ's tools change, under RocketMQ's names. */
const DEFAULTS = {
  topic: {
    /** Only reported. The NameServer's order configuration is what affects producers. */
    order: false,
    /** Replaces the setting `liteTopicIdleMs`, if it is positive. */
    liteExpirationMinutes: -1,
  },
  group: {
    /** Only reported, as in RocketMQ. */
    consumeFromMinEnable: true,
    consumeBroadcastEnable: true,
    retryQueueNums: 1,
    /** For follower reads: 0 is the leader, 1 is any follower, and others are preferred ids. */
    whichBrokerWhenConsumeSlowly: 1,
    /** The only topic whose lite topics the group may subscribe to; '' = any. */
    liteBindTopic: '',
    /** The newest subscriber of a lite topic evicts the group's previous one. */
    liteExclusive: false,
    /** The percentage of receives from a PRIORITY topic that start at the highest priority. */
    priorityFactor: 100,
  },
  /** The name is `<group>/<topic>`. */
  mode: {
    /** The number of other members whose queues a member also pops from; 0 = all. */
    popShareQueueNum: 0,
  },
};

export type ToolOptionsKind = keyof typeof DEFAULTS;
export type ToolOptions<Kind extends ToolOptionsKind> = Readonly<(typeof DEFAULTS)[Kind]>;

/** Decoded records by their value, because pulls read the options. */
const decoded = new WeakMap<Buffer, object>();

/** The key of the metadata record with the options. */
export function toolOptionsKey(kind: ToolOptionsKind, name: string): string {
  return `options/${kind}/${name}`;
}

/** The options in effect. Ignores those of a deleted topic or group with the same name. */
export function toolOptionsOf<Kind extends ToolOptionsKind>(
  table: MetadataTable,
  kind: Kind,
  name: string,
): ToolOptions<Kind> {
  const record = table.row(toolOptionsKey(kind, name))?.record;
  if (!record?.value || !isNewer(record.version, table.lastDeletion(`${kind}/${name}`)))
    return DEFAULTS[kind];
  let options = decoded.get(record.value);
  if (options === undefined) {
    options = { ...DEFAULTS[kind], ...(JSON.parse(record.value.toString()) as object) };
    decoded.set(record.value, options);
  }
  return options as ToolOptions<Kind>;
}

/** Stores options for the whole cluster, unless they are in effect already. */
export async function putToolOptions<Kind extends ToolOptionsKind>(
  cluster: {
    readonly table: MetadataTable;
    put(key: string, value: Buffer | null): Promise<void>;
  },
  kind: Kind,
  name: string,
  options: ToolOptions<Kind>,
): Promise<void> {
  if (isDeepStrictEqual(options, toolOptionsOf(cluster.table, kind, name))) return;
  const isDefault = isDeepStrictEqual(options, DEFAULTS[kind]);
  const value = isDefault ? null : Buffer.from(JSON.stringify(options));
  await cluster.put(toolOptionsKey(kind, name), value);
}
