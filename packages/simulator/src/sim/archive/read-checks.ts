import { errorText, isMqError } from '@raftmq/base';
import { hasRecords, ReadFailure } from '@raftmq/broker-store';
import { type BrokerNode } from '../broker/client-network.js';
import { describeMessage, PARTS, type CommittedMessage } from './archive-checker.js';
import { archiveOf, type ArchiveSite } from './replica-archive.js';

/**
 * Reads a live message as a consumer's request does, and compares it with the committed log.
 * @returns false if the node reports that it cannot read the message now
 */
export async function checkRead(
  site: ArchiveSite,
  node: BrokerNode,
  message: CommittedMessage,
): Promise<boolean> {
  const { world, checker, faults } = site;
  const archive = archiveOf(node)!;
  const wasComplete = archive.isComplete;
  const startedAtMs = world.nowMs;
  const location = archive.locationAt(message.position);
  const { topic, queueId, queueOffset, position } = message.logged;
  const { queues, log } = node.application!.messaging;
  const fail = (problem: string): void =>
    world.report('reads-match-log', `n${node.id} reads ${describeMessage(message)}: ${problem}`);
  try {
    if (queues.minOffset(topic, queueId) > queueOffset) fail('its queue starts later');
    const { fromOffset, positions } = queues.read(topic, queueId, queueOffset, 1);
    if (fromOffset !== queueOffset || positions[0] !== position)
      fail(`its queue has position ${positions[0]} at offset ${fromOffset}`);
    const record = await log.readRecord(position, message.record.length);
    if (record === null && checker.live().includes(message)) fail('it looks deleted');
    if (record?.equals(message.record) === false) fail('its record differs');
    if (position < log.logPosition) faults.count('archived read');
    return true;
  } catch (error) {
    if (!isMqError(error)) fail(String((error as Error).stack));
    faults.count('unavailable read');
    const isComplete = wasComplete && archiveOf(node) === archive && archive.isComplete;
    // A replica reopens its data after a failed read of a ConsumeQueue.
    if (error instanceof ReadFailure) return false;
    if (!isComplete || !checker.live().includes(message)) return false;
    const locations = [location, archive.locationAt(position)].filter((one) => one !== '');
    if (locations.some((one) => mayFail(site, node, `${one}.data`, startedAtMs))) return false;
    const isHanging = [...site.bucket.hangsUntilMs.values()].some(
      (untilMs) => untilMs > startedAtMs,
    );
    world.report(
      locations.length > 0 && isHanging ? 'hanging-object-isolated' : 'complete-can-read',
      `n${node.id} reports that it is complete, but cannot read ${describeMessage(message)}: ${errorText(error)}`,
    );
    return false;
  }
}

/** A replica may go on failing reads from the bucket for this many election timeouts after a fault. */
const RECOVERY_UNITS = 4;

/** Whether a fault of the object, of the whole bucket or of the node explains a failed read. */
function mayFail(site: ArchiveSite, node: BrokerNode, path: string, startedAtMs: number): boolean {
  const { bucket, checker, copies, unitMs } = site;
  const faultAtMs = Math.max(
    bucket.hangsUntilMs.get(path) ?? -Infinity,
    bucket.troubleAtMs.get(node) ?? -Infinity,
    node.lastPauseEndMs,
  );
  const isIntact = [...checker.listed.keys()]
    .flatMap((name) => copies.placesOf(checker.file(name), 'data'))
    .some((place) => place.path === path && copies.isIntact(place));
  return !isIntact || faultAtMs > startedAtMs - RECOVERY_UNITS * unitMs;
}

/** A listed part that is damaged on a disk, or is damaged or missing in the bucket; null if none is. */
export function unrepaired({ checker, copies, nodes }: ArchiveSite): string | null {
  const describe = (node: BrokerNode): string => {
    const archive = archiveOf(node);
    const errors = archive?.archiver.status().failures.map(({ error }) => error) ?? [];
    return `n${node.id}: ${[archive?.sync.progress().failure, ...errors].join('; ')}`;
  };
  for (const name of checker.listed.keys())
    for (const place of PARTS.flatMap((part) => copies.placesOf(checker.file(name), part))) {
      const { node, file, path } = place;
      const isDue = node === null || (file.damagedOn.has(node) && copies.inodeOf(place) !== null);
      if (isDue && !copies.isIntact(place))
        return `${path} stays damaged (${nodes().map(describe).join(', ')})`;
    }
  return null;
}

/** How the disks or the bucket differ from the catalog; null if they match, and no work is left. */
export function mismatch(site: ArchiveSite): string | null {
  const { checker, bucket, setup, nodes } = site;
  const files = [...checker.listed.values()];
  const last = checker.live().at(-1);
  if (last?.files.some(({ info }) => checker.listed.has(info.name)) === false)
    return `${describeMessage(last)} was not archived`;
  const local = files.find((file) => file.location === '' && hasRecords(file));
  if (local !== undefined && setup.settings.archiveBucket !== '')
    return `${local.name} was not uploaded`;
  const objects = files.flatMap(({ location }) => PARTS.map((part) => `${location}.${part}`));
  // A promotion can discard the entries that name an object. It then stays in the bucket.
  const isKnown = (path: string): boolean =>
    checker.trackedAt.get(path.replace(/\.\w+$/, '')) !== Infinity;
  const extra = [...bucket.objects.keys()].find((path) => !objects.includes(path) && isKnown(path));
  if (extra !== undefined) return `${extra} was not deleted`;
  for (const node of nodes()) {
    const problem = diskMismatch(site, node);
    if (problem !== null) return `n${node.id} ${problem}`;
  }
  return null;
}

function diskMismatch({ checker }: ArchiveSite, node: BrokerNode): string | null {
  const archive = archiveOf(node);
  if (archive === null) return 'did not start';
  const [failure] = archive.archiver.status().failures;
  if (failure !== undefined) return `did not recover from "${failure.error}"`;
  const names = new Set(node.disk.directory.names(archive.store.directory));
  for (const file of checker.listed.values())
    for (const part of PARTS.filter((one) => one === 'index' || file.location === '')) {
      names.delete(`${file.name}.${part}`);
      if (!archive.store.holds(file.name, part) || !checker.hasPart(node, file, part))
        return `did not get ${file.name}.${part} (${archive.sync.progress().failure})`;
    }
  if (names.size > 0) return `did not delete ${[...names].join()}`;
  const { oldestSegment, activeSegment } = node.log!;
  const isArchived = oldestSegment.end <= archive.store.catalog.endPosition;
  return isArchived && oldestSegment.start < activeSegment.start
    ? `did not delete the segment at ${oldestSegment.start}`
    : null;
}
