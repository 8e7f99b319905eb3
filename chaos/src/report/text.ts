import { EXAMPLES_MAX, type Summary } from './summary.js';

export const figure = (value: number): string => value.toLocaleString('en-US');

/** Minutes and seconds, `12:05`. */
export function clockText(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

export function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (sign) => `&#${sign.charCodeAt(0)};`).replace(/[^ -~]/g, '?');
}

/** Describes the lost messages, and the losses that the guarantees allow. */
function losses({ rules, promises, failoverLoss, oldestLossMs }: Summary): string[] {
  const { broken, allowed } = rules.find(({ rule }) => rule === 'lost')!;
  const allowances = [];
  if (promises.blackoutLossMs > 0)
    allowances.push(
      `Sends acknowledged within ${figure(promises.blackoutLossMs)} ms before a majority loses power may be lost: ${figure(allowed - failoverLoss.count)} were, at most ${oldestLossMs} ms before.`,
    );
  if (promises.failoverLossMs > 0)
    allowances.push(
      `Each leader failure may lose a window of ${figure(promises.failoverLossMs)} ms of sends: ${figure(failoverLoss.count)} were lost, in windows of up to ${failoverLoss.longestMs} ms.`,
    );
  if ((promises.promotionLossMs ?? 0) > 0)
    allowances.push(
      `A promotion may lose messages that were delivered but never acknowledged to their producer: ${figure(allowed)} were.`,
    );
  if (allowances.length === 0)
    return [`Lost: ${figure(broken + allowed)}. The guarantees allow no loss.`];
  return [
    `Lost: ${figure(broken + allowed)}, of which ${figure(broken)} violate the guarantees.`,
    ...allowances,
  ];
}

function leaderChangeText({ leaderChanges }: Summary): string[] {
  if (leaderChanges === null) return [];
  const unprovoked = leaderChanges.filter(({ fault }) => fault === null);
  const first = unprovoked
    .slice(0, EXAMPLES_MAX)
    .map(({ atMs, cause }) => `${clockText(atMs)} (${cause})`);
  const times = first.length === 0 ? '' : `, first at ${first.join(', ')}`;
  return [
    `Leader changes: ${figure(leaderChanges.length)}, of which ${figure(unprovoked.length)} without an injected fault${times}.`,
  ];
}

function switchoverText({ switchover }: Summary): string[] {
  if (switchover === null) return [];
  const { backlog, retries, consumedAgain, compared, removed } = switchover;
  return [
    `Switchover: a backlog of ${figure(backlog)} messages, ${figure(retries)} of them awaiting a retry. ${figure(consumedAgain)} consumed messages were delivered again at the standby.`,
    `mirror verify: ${compared === null ? 'FAILED' : `${figure(compared)} messages equal`}. Negative control: ${removed === null ? 'FAILED' : `${removed} removed from the standby, and detected`}.`,
  ];
}

function storageText({ storage }: Summary): string[] {
  if (storage === null) return [];
  const { diskBytes, fills, peakDiskPercent, residentMiB, openFiles } = storage;
  return [
    `Disks: ${figure(diskBytes / 2 ** 20)} MiB, written ${fills.toFixed(1)} times, and at most ${peakDiskPercent}% full.`,
    `Final read: ${figure(storage.deadLetters)} dead letters, and a backlog of ${figure(storage.backlog)} messages of abandoned groups.`,
    `S3: ${figure(storage.uploads)} uploads and ${figure(storage.reads)} reads; ${storage.outages} outages failed ${figure(storage.failures)} requests.`,
    `A broker in the second and the last quarter: ${residentMiB.join(' and ')} MiB of memory, ${openFiles.join(' and ')} open files${storage.isGrowthChecked ? '' : ' (not checked: the run is too short)'}.`,
  ];
}

function archiveText({ archive }: Summary): string[] {
  if (archive === null) return [];
  return [
    `Archive: ${figure(archive.deliveries)} deliveries during the faults were of messages that no log had. MinIO has ${figure(archive.objects)} data objects.`,
  ];
}

/** Summarizes the run in sentences. */
export function sentences(summary: Summary): string[] {
  const { sends, faults, impossible, missed, uncounted, relayBlockedMs } = summary;
  return [
    `${figure(faults.at(-1)!.count)} faults of ${faults.length - 1} kinds in ${clockText(summary.durationMs)} minutes. Workloads: ${summary.workloads.join(', ')}.`,
    `Sends: ${figure(sends.ok)} acknowledged, ${figure(sends.refused)} rejected, ${figure(sends.unknown)} with unknown outcome (${figure(sends.unknownStored)} of those were stored).`,
    ...leaderChangeText(summary),
    ...losses(summary),
    ...switchoverText(summary),
    ...storageText(summary),
    ...archiveText(summary),
    ...(uncounted > 0
      ? [
          `${uncounted} more faults were checked but not counted, because the test runner was suspended around them.`,
        ]
      : []),
    ...(relayBlockedMs.length > 0
      ? [
          `The test itself blocked all links between the servers ${figure(relayBlockedMs.length)} times, for up to ${figure(Math.max(...relayBlockedMs))} ms, because its relay got too little CPU time.`,
        ]
      : []),
    ...(impossible.length > 0
      ? [`Not supported by this target or machine: ${impossible.join(', ')}.`]
      : []),
    ...(missed.length > 0 ? [`Not reached, or had no effect: ${missed.join(', ')}.`] : []),
  ];
}

/** The first violations of each rule. */
export function examples({ rules }: Summary): string[] {
  return rules.flatMap((row) =>
    row.examples.map(
      ({ atMs, text }) => `${row.rule}${atMs === null ? '' : ` at ${clockText(atMs)}`}: ${text}`,
    ),
  );
}

export const GAP_TEXT =
  'Gap: the longest time, in ms, during which a client had no send acknowledged.';

/** The header row, and one row per fault kind. */
export function faultTable({ clients, faults }: Summary): string[][] {
  return [
    [
      'fault',
      'hits',
      'tries',
      ...clients.flatMap((client) => [`${client}: gap p50`, 'p99', 'max']),
      'failed sends',
    ],
    ...faults.map(({ kind, count, attempts, gapMs, failedSends }) => [
      kind,
      ...[
        count,
        attempts,
        ...Object.values(gapMs).flatMap(({ p50, p99, max }) => [p50, p99, max]),
        failedSends,
      ].map(figure),
    ]),
  ];
}

/** The summary for the terminal. The verdict is the last line. */
export function summaryText(summary: Summary): string {
  const table = faultTable(summary);
  const widths = table[0]!.map((_, i) => Math.max(...table.map((row) => row[i]!.length)));
  const counts = summary.rules.map(
    ({ rule, broken, allowed }) =>
      `${figure(broken)} ${rule}${allowed > 0 ? ` (and ${figure(allowed)} allowed)` : ''}`,
  );
  return [
    ...table.map((row) =>
      row
        .map((cell, i) => (i === 0 ? cell.padEnd(widths[i]!) : cell.padStart(widths[i]!)))
        .join('  '),
    ),
    GAP_TEXT,
    '',
    ...sentences(summary),
    ...examples(summary).map((line) => `  ${line}`),
    `${summary.passed ? 'PASS' : 'FAIL'} ${summary.title}: ${counts.join(', ')}\n`,
  ].join('\n');
}
