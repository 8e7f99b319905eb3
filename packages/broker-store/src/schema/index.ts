export { BinaryReader, BinaryWriter } from './binary.js';
export {
  decodeBrokerGroup,
  decodeClusterGroup,
  decodeClusterTopic,
  decodeStart,
  encodeBrokerGroup,
  encodeClusterGroup,
  encodeClusterTopic,
  encodeStart,
  readGroup,
  readTopic,
  startKey,
  writeGroup,
  writeTopic,
  type ClusterTopic,
  type ConsumeFrom,
  type GroupConfig,
  type ReplicaAddress,
  type TopicConfig,
} from './config-codec.js';
export { OffsetRanges } from './offset-ranges.js';
export { QueueChanges, type QueueChange } from './queue-changes.js';
export { openRow, rowVersion, type DroppedRows } from './row-format.js';
