import { COLD_ROWS, METADATA, ROWS, type Kind } from '@raftmq/broker-store/schema';
import { code, page, pageHead, table } from './markdown.js';

const OWNERS = { topic: 'topic', group: 'consumer group', brokerGroup: 'broker group' };

function tableOf(kinds: Readonly<Record<string, Kind>>): string {
  return table(
    ['Kind', 'State', 'Ends with its', 'Mirror', 'Backup', 'Export', 'Decommission'],
    Object.entries(kinds).map(([name, { description, owners, copies }]) => [
      code(name),
      description,
      owners.map((owner) => OWNERS[owner]).join(' or '),
      ...[copies.mirror, copies.backup, copies.export, copies.decommission],
    ]),
  );
}

export function copiesPage(): string {
  return page(
    pageHead('What each copy carries', 'the tables in `packages/broker-store/src/schema`'),
    'Every kind of stored state has a decision for four operations. A kind is the start of a key in [Commands and rows](commands.md).',
    table(
      ['Decision', 'Meaning'],
      [
        [
          'carries',
          'The result has the state. After a decommission, the other broker groups have it.',
        ],
        [
          'names',
          'The command reports the state, and does not report success ([G19](../../concepts/guarantees.md#copies)).',
        ],
        ['waits', 'The decommission does not end until the state is finished.'],
        ['omits', 'The state is outside the scope that the guide of the command describes.'],
        ['own', 'The target has its own, so the state has no meaning there.'],
      ],
    ),
    'A backup has all rows of a broker group. `raftmq export` has only what `raftmq apply` can declare.',
    '## Metadata records',
    'A record is obsolete unless it is newer than the last deletion of everything that it ends with. Readers do not see an obsolete record, and the leader replaces it with a tombstone ([ADR 0107](../adr/0107-schema.md)).',
    tableOf(METADATA.kinds),
    '## Rows',
    tableOf(ROWS.kinds),
    '## Cold rows',
    tableOf(COLD_ROWS.kinds),
  );
}
