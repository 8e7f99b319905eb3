/* The rules for the description of an archive file that comes from a backup, a peer or an index part. */

import { shape } from '@raftmq/base';
import { type ArchiveFileInfo, type PartInfo } from './ports.js';

/** It becomes part of paths. */
export const FILE_NAME = /^[A-Za-z0-9-]{1,100}$/;
/** No segment is `.` or `..`, which a proxy or a server with a file system would resolve. */
const LOCATION = /^s3:\/\/[\w.-]+(\/(?!\.\.?(\/|$))[^/\p{Cc}]+)+$/u;

/** Whether a text can be the place of an archive file in a bucket. */
export function isLocation(text: string): boolean {
  return LOCATION.test(text);
}

export const PART_FIELDS = { sizeBytes: shape.count, checksum: shape.integer(0, 2 ** 32 - 1) };

/** The fields that the footer of an index part has too. */
export const DATA_FIELDS = {
  name: shape.matching('the name of an archive file', FILE_NAME),
  fromPosition: shape.count,
  endPosition: shape.count,
  fromMs: shape.count,
  throughMs: shape.count,
  data: shape.object<PartInfo>(PART_FIELDS),
  hasLoss: shape.flag,
};

export const FILE_FIELDS = {
  ...DATA_FIELDS,
  index: shape.object<PartInfo>(PART_FIELDS),
  location: shape.rule<string>(
    'a location in S3',
    (value) => value === '' || (typeof value === 'string' && isLocation(value)),
  ),
};

export const FILE_INFO = shape.object<Omit<ArchiveFileInfo, 'damagedObjects'>>(FILE_FIELDS);
