import { type ErrorCode } from '@raftmq/base';
import * as tags from '../generated/tags.js';
import { type Resource } from '../model/message.js';
import { type WireReader, WireWriter } from './wire.js';

/** Reads a Resource; `code` is the error for a name that is not UTF-8. */
export function readResource(reader: WireReader, code: ErrorCode): Resource {
  const outer = reader.enter();
  let namespace = '';
  let name = '';
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === tags.Resource.name) name = reader.cachedText(code);
    else if (tag === tags.Resource.resourceNamespace) namespace = reader.cachedText(code);
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { namespace, name };
}

/** Writes a Resource. */
export function writeResource(writer: WireWriter, tag: number, resource: Resource): void {
  const mark = writer.size;
  writer.text(tags.Resource.name, resource.name);
  writer.text(tags.Resource.resourceNamespace, resource.namespace);
  writer.message(tag, mark);
}

/** Encodes the content of a Resource, for callers that write it many times. */
export function encodeResource(resource: Resource): Buffer {
  const writer = new WireWriter(resource.namespace.length + resource.name.length + 8);
  writer.text(tags.Resource.name, resource.name);
  writer.text(tags.Resource.resourceNamespace, resource.namespace);
  return writer.finish();
}

/** A resource without names: what an absent field means. */
export const NO_RESOURCE: Resource = { namespace: '', name: '' };
