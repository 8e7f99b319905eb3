import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { nodeDisk, silentLogger } from '@raftmq/base';
import { SupersededFiles, type ArchiveFileInfo } from '@raftmq/broker-store';
import { ArchiveTable } from '../state/tables/archive-table.js';
import { ManualClock } from '../testing/single-node.js';
import { ArchiveTier, type ArchiveTierOptions } from './bucket/archive-tier.js';
import { decide, type Item } from './deletion.js';
import { lackedFiles } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';
import { ReturningFiles } from './fetch/returning-files.js';
import { type Holdings, type Step } from './holdings.js';

/*
 * Unless a row changes it, the log has the positions 0 to 1000 in segments of 100, and each entry has
 * one byte. The catalog lists the files a (0 to 150) and b (150 to 300), and the replica has both.
 */

const OWN = 's3://bucket/owner/object';
const ADR = join(__dirname, '../../../../docs/internals/adr/0076-archive-files.md');

function fileOf(name: string, fromPosition: number, endPosition: number, location = '') {
  const part = { sizeBytes: 1, checksum: 0 };
  const rest = { fromMs: 0, throughMs: 0, data: part, index: part, hasLoss: false };
  return { name, fromPosition, endPosition, location, ...rest } satisfies ArchiveFileInfo;
}

function newReplica() {
  const table = new ArchiveTable({ changed: () => undefined, dropped: () => undefined });
  table.bucket.startUpload('owner', '', 0);
  for (const file of [fileOf('a', 0, 150), fileOf('b', 150, 300)]) table.replace([], file, 0);
  /** Whole files, or parts as `NAME.PART`. */
  const lacks = new Set<string>();
  return {
    table,
    lacks,
    appliedIndex: 1_000,
    followerIndex: Infinity,
    isDurable: true,
    isClosed: false,
    isReplaying: false,
    areOldProposalsDecided: true,
    hasArchivedDamage: false,
    blocksOnlyVoter: false,
    /** The step that fails. */
    fails: '',
    dedupWindow: { afterPosition: 0, afterMs: Infinity },
    holds: [] as Holdings['holds'],
    isInUse: (_name: string): boolean => false,
    fullInstall: (() => null) as Holdings['fullInstall'],
    archive: {
      readRemote: () => undefined,
      holds: (name: string, part: string) => !lacks.has(name) && !lacks.has(`${name}.${part}`),
      isDamaged: (_name: string): boolean => false,
    },
    log: {
      firstPosition: 0,
      endPosition: 1_000,
      activeSegment: { start: 900 },
      damage: [] as Holdings['log']['damage'],
      segmentsIn: (at: number) => [{ end: at - (at % 100) + 100, isActive: at >= 900 }],
    },
  };
}

type Replica = ReturnType<typeof newReplica>;
type Change = Partial<Replica> | ((replica: Replica) => unknown);

function textOf(step: Step): string {
  const names = 'files' in step ? step.files.map(({ name }) => name) : [];
  return [step.action, step.what, ...names].join(' ');
}

/** Takes the steps as the cleaner does, and lists the decisions. */
function decisions(replica: Replica, item: Item, afterStep = (_: Step): unknown => null): string {
  const catalog = replica.isDurable ? replica.table.catalog : null;
  const steps: { step: Step; hasSucceeded: boolean }[] = [];
  while (steps.length < 10) {
    const next = decide({ ...replica, catalog, steps } as unknown as Holdings, item);
    const taken = steps.map(({ step }) => textOf(step));
    if (next.action === 'keep') return [...taken, `keep: ${next.reason}`].join(', ');
    if (next.action === 'delete') {
      const end = next.endPosition === undefined ? '' : ` to ${next.endPosition}`;
      return [...taken, `${next.isCut ? 'cut' : 'delete'}${end}`].join(', ');
    }
    steps.push({ step: next, hasSucceeded: !textOf(next).endsWith(replica.fails || '?') });
    afterStep(next);
  }
  return 'no end';
}

const segmentAt = (start: number): Item => {
  const times = { firstStoreTimestampMs: 0, lastStoreTimestampMs: 0 };
  return {
    kind: 'segment',
    segment: { start, end: start + 100, lastIndex: start + 100, ...times },
  };
};
const damageAt = (at: number) => [
  { fromPosition: at, endPosition: at + 1, fromIndex: at + 1, throughIndex: at + 1 },
];
const damaged = (at: number) => (r: Replica) => {
  [r.log.damage, r.hasArchivedDamage] = [damageAt(at), true];
};
const damagedLog = (isCatalogLater: boolean) => (r: Replica) =>
  ({ kind: 'damaged-log', damage: r.log.damage[0]!, isCatalogLater }) as const;
const unlisted = (from: number, end: number): Item => {
  return { kind: 'unlisted', name: 'old', info: fileOf('old', from, end) };
};
const dataOfA = (r: Replica): Item => ({ kind: 'data', file: r.table.file('a')! });
const lacks = (name: string) => (r: Replica) => r.lacks.add(name);
const uploadA =
  (location = OWN) =>
  (r: Replica) =>
    r.table.replace([], fileOf('a', 0, 150, location), 0);
const markA = (r: Replica) => r.table.markObject(r.table.file('a')!, 'data', true);
const expireA = (r: Replica) => r.table.replace(['a'], null, 150);
const backup = (fromIndex: number, ...names: string[]): Change => ({
  holds: [{ fromIndex, files: new Set(names) }],
});
/** The sender lists x and y instead of a and b, which this replica has not fetched. */
const install =
  (change = {}, x = fileOf('x', 0, 150)) =>
  (r: Replica) => {
    const listing = { files: [x, fileOf('y', x.endPosition, 2_000)], endPosition: 2_000 };
    r.fullInstall = () => ({ ...listing, logPosition: 2_000, isPromotable: false, ...change });
    r.lacks.add('a').add('b');
  };
const X_IN_S3 = fileOf('x', 0, 150, OWN);
const IN_WINDOW = { dedupWindow: { afterPosition: 0, afterMs: -1 } };

function apply(replica: Replica, changes: readonly Change[]): Replica {
  for (const change of changes)
    if (typeof change === 'function') change(replica);
    else Object.assign(replica, change);
  return replica;
}

type Case = [name: string, outcome: () => string | Promise<string>, expected: string];
type Line = [name: string, changes: Change[], expected: string, item?: Item];

function cases(item: Item | ((r: Replica) => Item), common: Change[], lines: Line[]): Case[] {
  return lines.map(([name, changes, expected, other]) => {
    const replica = apply(newReplica(), [...common, ...changes]);
    const chosen = other ?? (typeof item === 'function' ? item(replica) : item);
    return [name, () => decisions(replica, chosen), expected];
  });
}

/** The leader deletes objects, so `ArchiveTier` decides this row. */
async function objectAfterTwoDays(isListed: boolean, slaveIndex: number | null): Promise<string> {
  const clock = new ManualClock();
  const { table } = apply(newReplica(), [uploadA()]);
  if (!isListed) {
    table.replace(['a'], { ...table.file('a')!, location: '' }, 0);
    table.bucket.release(OWN, clock.wallMs() - 2 * 86_400_000);
  }
  const slaveId = slaveIndex === null ? null : 1;
  const peers = [{ id: 1, matchIndex: slaveIndex }];
  let outcome = 'keep';
  const tier = new ArchiveTier({
    clock,
    logger: silentLogger,
    remote: {},
    health: {},
    table: () => table,
    settings: { archiveBucket: '' },
    role: () => ({ writable: true, term: 1 }),
    status: () => ({ slaveId, peers, lastIndex: 1_000 }),
    bucket: { remove: async () => void (outcome = 'delete') },
    propose: async () => table.bucket.forget([OWN]),
  } as unknown as ArchiveTierOptions);
  tier.start();
  await clock.advance(5_000);
  tier.close();
  return outcome;
}

/** The deletion ends a move, so `ReturningFiles` decides this row. */
async function supersededFile(name: string, isIntact: boolean): Promise<string> {
  const dataDir = mkdtempSync(join(tmpdir(), 'raftmq-superseded-'));
  const directory = join(dataDir, 'superseded/archive');
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, `${name}.data`), 'x');
  const { archive, table, log } = apply(newReplica(), [lacks('a.data')]);
  let onReceived = (): void => undefined;
  const received = new Promise<void>((resolve) => (onReceived = resolve));
  const receive = async () => {
    onReceived();
    if (!isIntact) throw new Error('wrong checksum');
  };
  const context = {
    log,
    state: { tables: { archive: table } },
    logger: silentLogger,
    archive: { ...archive, local: () => [], receive },
    disk: { totalBytes: 0, check: async () => undefined },
    supersededFiles: await SupersededFiles.open(nodeDisk, dataDir),
  } as unknown as SyncContext;
  const returning = new ReturningFiles(context, () => undefined);
  if (returning.take(lackedFiles(context)).length === 0) await received;
  await returning.close();
  const isKept = readdirSync(directory).length > 0;
  rmSync(dataDir, { recursive: true });
  return isKept ? 'keep' : 'delete';
}

const COPIES = 'save snapshot, verify majority a, verify files a';
const SENDER = 'save snapshot, save checkpoint, verify files x';
const UNREPLACED = 'save snapshot, keep: unreplaced';

// prettier-ignore
const ROWS: Record<string, Case[]> = {
  'A segment': cases(segmentAt(0), [], [
    ['nothing needs it',                   [],                                 `${COPIES}, delete`],
    ['two files replace it',               [],                                 'save snapshot, verify majority a b, verify files a b, delete', segmentAt(100)],
    ['the bucket has its file',            [uploadA(), lacks('a.data')],       'save snapshot, verify files a, delete'],
    ['its object is damaged',              [uploadA(), markA],                 `${COPIES}, delete`],
    ['its messages have expired',          [expireA, lacks('a')],              'save snapshot, verify files, delete'],
    ['a later file is missing',            [lacks('b')],                       `${COPIES}, delete`],
    ['a follower needs the next one',      [{ followerIndex: 101 }],           `${COPIES}, delete`],
    ['a backup has passed it',             [backup(101, 'a')],                 `${COPIES}, delete`],
    ['the replica stops',                  [{ isClosed: true }],               'keep: stopping'],
    ['the catalog is not durable',         [{ isDurable: false }],             'keep: checkpoint'],
    ['it is active',                       [],                                 'keep: active', segmentAt(900)],
    ['its last entry is not applied',      [{ appliedIndex: 99 }],             'keep: unapplied'],
    ['a follower needs its last entry',    [{ followerIndex: 100 }],           'keep: follower'],
    ['a backup needs its last entry',      [backup(100)],                      'keep: backup'],
    ['the state has no second copy',       [{ fails: 'snapshot' }],            'save snapshot, keep: snapshot'],
    ['it is in the deduplication window',  [IN_WINDOW],                        'save snapshot, keep: dedup'],
    ['it is not archived',                 [],                                 UNREPLACED, segmentAt(300)],
    ['the data of its file is missing',    [lacks('a.data')],                  UNREPLACED],
    ['the index of its object is missing', [uploadA(), lacks('a.index')],      UNREPLACED],
    ['only a damaged object is left',      [uploadA(), markA, lacks('a.data')], UNREPLACED],
    ['no majority has its file',           [{ fails: 'majority a' }],          'save snapshot, verify majority a, keep: majority'],
    ['its file has unnoticed damage',      [{ fails: 'files a' }],             `${COPIES}, keep: files`],
  ]),
  'The log through a damaged entry': [
    ...cases(segmentAt(0), [damaged(50)], [
      ['followers and deduplication need it', [{ followerIndex: 1 }, IN_WINDOW], `${COPIES}, delete`],
      ['a backup needs it',                   [backup(1)],                       'keep: backup'],
    ]),
    ...cases(damagedLog(false), [damaged(50)], [
      ['it blocks a rebuild',              [{ appliedIndex: 50 }],             `${COPIES}, delete to 100`],
      ['a replica may still repair it',    [{ hasArchivedDamage: false }],     'keep: changed'],
      ['it is in the active segment',      [damaged(950)],                     'keep: active'],
      ['the state has no second copy',     [{ fails: 'snapshot' }],            'save snapshot, keep: snapshot'],
      ['a file for its segment is missing', [damaged(110), lacks('b')],        UNREPLACED],
      ['no majority has its file',         [{ fails: 'majority a' }],          'save snapshot, verify majority a, keep: majority'],
      ['its file has unnoticed damage',    [{ fails: 'files a' }],             `${COPIES}, keep: files`],
    ]),
  ],
  'The same, if the damage keeps the only voter from leading': [
    ...cases(damagedLog(false), [damaged(110), lacks('a'), { blocksOnlyVoter: true }], [
      ['a file is missing',                [],                                 'save snapshot, save entries, delete to 200'],
      ['the archive ends in its segment',  [(r) => r.table.replace(['b'], null, 0)], 'save snapshot, save entries, cut to 150'],
      ['the entries cannot be copied',     [{ fails: 'entries' }],             'save snapshot, save entries, keep: entries'],
    ]),
    ...cases(damagedLog(true), [damaged(110), { blocksOnlyVoter: true }], [
      ['a later entry lists the file',     [],                                 'save state, save entries, cut to 111'],
      ['the snapshot lacks the entry',     [{ fails: 'state' }],               'save state, keep: state'],
    ]),
  ],
  // `ExpectedFiles` guards the install itself: see archive-sync.test.ts.
  'The log of a replica that installs a snapshot, or discards entries after damage': cases(segmentAt(0), [], [
    ['its disk has space',                 [lacks('a')],                       UNREPLACED],
    ['its disk is full',                   [install(), IN_WINDOW],             `${SENDER}, delete`],
    ['a later file has not arrived',       [install(), lacks('y')],            `${SENDER}, delete`],
    ['a follower has only the object',     [install({}, X_IN_S3), lacks('x.data')], `${SENDER}, delete`],
    ['a slave has the file',               [install({ isPromotable: true }, X_IN_S3)], `${SENDER}, delete`],
    ['a slave has only the object',        [install({ isPromotable: true }, X_IN_S3), lacks('x.data')], UNREPLACED],
    ['the file has not arrived',           [install(), lacks('x.data')],       UNREPLACED],
    ['the sender still has the segment',   [install({ logPosition: 99 })],     UNREPLACED],
    ['the listing ends in the segment',    [install({ files: [fileOf('x', 0, 99)] })], UNREPLACED],
    ['the file ends after the log',        [install({}, fileOf('x', 0, 1_001))], UNREPLACED],
    ['the checkpoint fails',               [install(), { fails: 'checkpoint' }], 'save snapshot, save checkpoint, keep: checkpoint'],
    ['the file has unnoticed damage',      [install(), { fails: 'files x' }],  `${SENDER}, keep: unreplaced`],
    ['its own catalog replaces it then',   [install(), { fails: 'files x' }, (r) => r.lacks.clear()], `${SENDER}, verify majority a, verify files a, delete`],
  ]),
  'An older file': cases(unlisted(0, 100), [], [
    ['a listed file replaces it',          [],                                 'verify files a, delete'],
    ['the log has the rest of it',         [],                                 'verify files b, delete', unlisted(200, 400)],
    ['its messages have expired',          [expireA, { isReplaying: true }],   'verify files, delete'],
    ['it has only an index',               [lacks('old.data')],                'delete'],
    ['it has only damaged data',           [lacks('old'), (r) => (r.archive.isDamaged = () => true)], 'verify files a, delete'],
    ['it has no index',                    [],                                 'verify unindexed, delete', { kind: 'unlisted', name: 'old', info: null }],
    ['it has no index, and b is missing',  [lacks('b')],                       'keep: unreplaced', { kind: 'unlisted', name: 'old', info: null }],
    ['it is listed by now',                [],                                 'keep: changed', { kind: 'unlisted', name: 'a', info: fileOf('a', 0, 150) }],
    ['the catalog is not durable',         [{ isDurable: false }],             'keep: checkpoint'],
    ['a job uses it',                      [{ isInUse: () => true }],          'keep: in-use'],
    ['a backup needs it',                  [backup(Infinity, 'old')],          'keep: backup'],
    ['a replay may list it',               [{ isReplaying: true }],            'keep: undecided'],
    ['an old proposal may list it',        [{ areOldProposalsDecided: false }], 'keep: undecided'],
    ['its replacement is missing',         [lacks('a')],                       'keep: unreplaced'],
    ['the log starts after the rest',      [(r) => (r.log.firstPosition = 301)], 'keep: unreplaced', unlisted(200, 400)],
    ['the log ends before the rest',       [],                                 'keep: unreplaced', unlisted(200, 1_001)],
    ['the log for the rest is damaged',    [damaged(350)],                     'keep: unreplaced', unlisted(200, 400)],
    ['its replacement has unnoticed damage', [{ fails: 'files a' }],           'verify files a, keep: files'],
  ]),
  'The local data part of an uploaded file': cases(dataOfA, [uploadA()], [
    ['the object is intact',               [],                                 'verify object, delete'],
    ['the object fails its verification',  [{ fails: 'object' }],              'verify object, keep: object'],
    ['damage of the object is recorded',   [markA],                            'keep: object'],
    ['the object is foreign',              [uploadA('s3://bucket/other/a')],   'keep: foreign'],
    ['a restore may make it foreign',      [{ areOldProposalsDecided: false }], 'keep: undecided'],
    ['the index is missing',               [lacks('a.index')],                 'keep: changed'],
    ['a job uses it',                      [{ isInUse: () => true }],          'keep: in-use'],
    ['a backup needs it',                  [backup(Infinity, 'a')],            'keep: backup'],
  ]),
  'An object': [
    ['no catalog lists it',                () => objectAfterTwoDays(false, null),  'delete'],
    ['the slave knows of its replacement', () => objectAfterTwoDays(false, 1_000), 'delete'],
    ['the slave may still list it',        () => objectAfterTwoDays(false, 999),   'keep'],
    ['it is listed',                       () => objectAfterTwoDays(true, null),   'keep'],
  ],
  'A file in the `superseded/` of an old master': [
    ['it is listed and verified',          () => supersededFile('a', true),    'delete'],
    ['its copy fails the verification',    () => supersededFile('a', false),   'keep'],
    ['the new master does not list it',    () => supersededFile('old', true),  'keep'],
  ],
};

describe.each(Object.keys(ROWS))('%s', (row) => {
  test.each(ROWS[row]!)('%s', async (_, outcome, expected) => {
    expect(await outcome()).toBe(expected);
  });
});

test('the table has each row of ADR 0076', () => {
  const firstColumn = readFileSync(ADR, 'utf8').match(/(?<=^\| ).*?(?= \|)/gm)!;
  expect(Object.keys(ROWS)).toEqual(firstColumn.slice(1));
});

// prettier-ignore
test.each<[string, Item | ((r: Replica) => Item), Change[], Change, string]>([
  ['a backup starts',           segmentAt(0),      [],            backup(1),                     'keep: backup'],
  ['a follower returns',        segmentAt(0),      [],            { followerIndex: 1 },          'keep: follower'],
  ['the file is found damaged', segmentAt(0),      [],            lacks('a'),                    'keep: unreplaced'],
  ['the install ends',          segmentAt(0),      [install()],   { fullInstall: () => null },   'keep: unreplaced'],
  ['the sender replaces x',     segmentAt(0),      [install()],   install({}, fileOf('z', 0, 150)), 'verify files z, delete'],
  ['the damage is repaired',    damagedLog(false), [damaged(50)], damaged(250),                  'keep: changed'],
  ['the file is listed',        unlisted(0, 100),  [],            (r) => r.table.replace(['a'], fileOf('old', 0, 150), 0), 'keep: changed'],
  ['damage is recorded',        dataOfA,           [uploadA()],   markA,                         'keep: changed'],
])('if %s during the last verification', (_, item, before, change, expected) => {
  const replica = apply(newReplica(), before);
  const chosen = typeof item === 'function' ? item(replica) : item;
  const isLast = ({ what }: Step) => what === 'files' || what === 'object';
  const all = decisions(replica, chosen, (step) => isLast(step) && apply(replica, [change]));
  expect(all.replace(/^.*?verify (files|object).*?, /, '')).toBe(expected);
});

test('files are verified again if another step has followed', () => {
  const replica = apply(newReplica(), [install(), (r) => r.lacks.clear()]);
  const { fullInstall } = replica;
  const changes: Change[] = [{}, {}, { fullInstall: () => null }, { fullInstall }];
  expect(decisions(replica, segmentAt(0), () => apply(replica, changes.splice(0, 1)))).toBe(
    `${SENDER}, verify majority a, verify files x, delete`,
  );
});
