import { MqError } from '@raftmq/base';
import { readGroup, writeGroup } from '@raftmq/broker-store/schema';
import { type GroupConfig } from '../../messaging.js';
import { newDelivery } from '../deliveries/rows.js';
import { GroupRow } from '../tables/tables.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';
import { keepClosedLanes, keepRemnants, laneRefusal } from './lanes.js';
import {
  noteDeletion,
  noteFollowed,
  noteGroup,
  readScope,
  type ChangeScope,
  writeScope,
} from './metadata.js';

export interface PutGroup {
  readonly kind: 'put-group';
  readonly group: GroupConfig;
  /** Leaves an existing group unchanged. */
  readonly ifMissing: boolean;
  readonly scope?: ChangeScope;
}

export interface DeleteGroup {
  readonly kind: 'delete-group';
  readonly name: string;
  /** Keeps the consumer offsets for the next group with this name. */
  readonly retainOffsets?: boolean;
  readonly scope?: ChangeScope;
}

export const putGroupKind: CommandKind<PutGroup> = {
  number: 3,
  write: (writer, command) => {
    writer.flag(command.ifMissing);
    writeGroup(writer, command.group);
    writeScope(writer, command.scope);
  },
  read: (reader) => ({
    kind: 'put-group',
    ifMissing: reader.flag(),
    group: readGroup(reader),
    ...readScope(reader),
  }),
  apply: putGroup,
};

/** Precedes the name, so that a truncated command cannot delete the offsets. No name is empty. */
const RETAIN_OFFSETS = '';

export const deleteGroupKind: CommandKind<DeleteGroup> = {
  number: 4,
  write: (writer, { name, scope, retainOffsets = false }) => {
    if (retainOffsets) writer.text(RETAIN_OFFSETS);
    writer.text(name);
    writeScope(writer, scope);
  },
  read: (reader) => {
    const first = reader.text();
    const named =
      first === RETAIN_OFFSETS ? { name: reader.text(), retainOffsets: true } : { name: first };
    return { kind: 'delete-group', ...named, ...readScope(reader) };
  },
  apply: (context, { name, scope, retainOffsets = false }) => {
    const { tables } = context;
    const refusal = laneRefusal(tables, name, `delete consumer group ${name}`);
    if (refusal !== null) return refusal;
    noteDeletion(context, 'group', name, scope, retainOffsets);
    if (!retainOffsets) tables.takeRetainedOffsets(name);
    const group = tables.groups.get(name);
    if (group === undefined) return null;
    if (retainOffsets) tables.retainOffsets(group);
    keepRemnants(tables, name);
    tables.deleteGroup(group);
    return null;
  },
};

function putGroup(context: ApplyContext, command: PutGroup): MqError | null {
  const { tables, index } = context;
  const { group: config, ifMissing, scope } = command;
  const row = tables.groups.get(config.name);
  const note = (): void => {
    if (scope === 'followed') noteFollowed(tables.metadata, 'group', config.name, config);
    else noteGroup(context, config, { onDemand: ifMissing });
  };
  if (row === undefined) {
    const group = new GroupRow(config, index);
    tables.putGroup(group);
    for (const [topic, queueId, offset] of tables.takeRetainedOffsets(config.name)?.offsets() ??
      []) {
      const delivery = tables.openDelivery(group, topic, queueId);
      delivery.state = newDelivery(config.fifo, offset, index);
      tables.deliveryChanged(delivery);
    }
    note();
    // Consumers may already be connected and using the default settings.
    tables.groupChanged(config.name);
    return null;
  }
  if (ifMissing) return null;
  if (config.fifo !== row.config.fifo) {
    const refusal = laneRefusal(tables, config.name, `make consumer group ${config.name} FIFO`);
    if (config.fifo && refusal !== null) return refusal;
    const busy = [...row.deliveries.active()].find((delivery) => !delivery.state.quiet);
    if (busy !== undefined) {
      return new MqError(
        'PRECONDITION_FAILED',
        `group ${config.name} has messages in flight on topic ${busy.topic}, queue ${busy.queueId}; ` +
          'switch between FIFO and concurrent delivery after all delivered messages are acknowledged',
      );
    }
    keepClosedLanes(context, config.name);
    for (const delivery of row.deliveries.wakeAll(config.fifo)) {
      delivery.state = newDelivery(config.fifo, delivery.state.nextOffset, index);
      tables.deliveryChanged(delivery);
    }
  }
  if (config.liteWildcard !== true) tables.lite.dropWildcard(config.name);
  row.config = config;
  note();
  tables.changed(row);
  tables.groupChanged(config.name);
  return null;
}
