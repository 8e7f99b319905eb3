import { type AuditEvent, type Refusal, type RefusalReport } from '@raftmq/client';
import { type Command, JSON_OPTION, type ParsedOptions, printJson } from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { parseTime, timeText } from '../message-text.js';
import { counted, printable, table, warnIncomplete } from '../output.js';

const KINDS = ['change', 'refusal'] as const;
const RESULTS = ['success', 'failure', 'unknown', 'refused', 'would-refuse'] as const;
const EXIT_ATTENTION = 3;

function timeIn(options: ParsedOptions, flag: string): number | undefined {
  return options.has(flag) ? parseTime(flag, options.text(flag), Date.now()) : undefined;
}

function cell(text: string): string {
  return printable(text) || '-';
}

function userText(user: string): string {
  return printable(user) || '(anonymous)';
}

/** `raftmq audit`. */
export const auditCommand: Command = {
  positionals: [],
  options: {
    kind: { value: 'KIND', doc: 'only changes, or only refusals', choices: KINDS },
    by: { value: 'USER', doc: 'only the requests of this user' },
    action: { value: 'NAME', doc: 'only this RPC or remoting request, such as DeleteTopic' },
    resource: { value: 'TEXT', doc: 'only resources that contain this text, such as Topic:orders' },
    result: { value: 'RESULT', doc: 'only this result', choices: RESULTS },
    since: { value: 'TIME', doc: 'from a time such as 2026-01-31T12:00:00Z, or an age such as 2h' },
    until: { value: 'TIME', doc: 'up to a time or an age' },
    limit: { value: 'N', doc: 'maximum number of events, up to 1000', default: '50' },
    cursor: { value: 'CURSOR', doc: 'continue the previous listing with older events' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The newest event comes first. Each broker keeps its last 5000 changes, also across restarts, and its last 5000 refusals. COUNT is the number of requests that an event stands for.',
  ],
  run: async ({ options, output }) => {
    const query = {
      kind: options.has('kind') ? options.choice('kind', KINDS) : undefined,
      result: options.has('result') ? options.choice('result', RESULTS) : undefined,
      user: options.text('by'),
      action: options.text('action'),
      resource: options.text('resource'),
      fromMs: timeIn(options, 'since'),
      throughMs: timeIn(options, 'until'),
      limit: options.integer('limit', 1, 1_000),
      cursor: options.text('cursor'),
    };
    const page = await withAdmin(options, (admin) => admin.audit.list(query));
    warnIncomplete(output, page.warnings);
    if (options.flag('json')) return printJson(output, page);
    const heads = 'TIME BROKER USER ADDRESS ACTION RESOURCE RESULT COUNT DETAILS'.split(' ');
    for (const line of table(heads, page.events.map(eventRow))) output.data(line);
    if (page.nextCursor !== null)
      output.note(`there are older events: add --cursor ${page.nextCursor}`);
    return 0;
  },
};

function eventRow(event: AuditEvent): readonly (string | number)[] {
  const details = Object.entries(event.details).map(([name, value]) => `${name}=${value}`);
  // The details of a refusal say the same as its long error.
  if (event.kind === 'change' && event.error !== '') details.push(`(${event.error})`);
  return [
    timeText(event.timeMs),
    `${event.brokerGroup}/${event.nodeId}`,
    userText(event.user),
    ...[event.address, event.action, event.resource, event.result].map(cell),
    event.count,
    cell(details.join(' ')),
  ];
}

/** `raftmq audit refusals`. */
export const auditRefusalsCommand: Command = {
  positionals: [],
  options: {
    since: {
      value: 'TIME',
      doc: 'omit clients that were last refused before a time, or an age such as 10m',
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'With accessControl=audit, this lists the clients that enforce would refuse. The list covers the time since each broker started; after you fix a client, use --since.',
    'Exit codes: 0 access control refuses no client, 3 it refuses some, or the list may be incomplete. Refusals by quotas are listed, but do not change the exit code.',
  ],
  run: async ({ options, output }) => {
    const sinceMs = timeIn(options, 'since');
    const report = await withAdmin(options, (admin) => admin.audit.refusals({ sinceMs }));
    const { refusals, modes, incomplete } = report;
    const refused = refusals.filter(({ reason }) => reason !== 'quota');
    const code = refused.length > 0 || incomplete || modes.includes('off') ? EXIT_ATTENTION : 0;
    if (options.flag('json')) return printJson(output, report) + code;
    const heads = 'USER ADDRESS CLIENT RESOURCE ACTION REASON RESULT COUNT LAST FIX'.split(' ');
    if (refusals.length > 0)
      for (const line of table(heads, refusals.map(refusalRow))) output.data(line);
    output.data(verdictOf(report, refused));
    for (const sentence of report.warnings) output.note(sentence);
    return code;
  },
};

function refusalRow(refusal: Refusal): readonly (string | number)[] {
  const { user, host, clientId, resource, action, method, reason, enforced } = refusal;
  return [
    userText(user),
    ...[host, clientId, resource, action || method, reason].map(cell),
    enforced ? 'refused' : 'would-refuse',
    refusal.count,
    timeText(refusal.lastMs),
    cell(refusal.remedy),
  ];
}

function verdictOf(report: RefusalReport, refused: readonly Refusal[]): string {
  const { modes, incomplete, observedSinceMs } = report;
  const verb = modes.includes('audit') ? 'would be' : 'were';
  const requests = refused.reduce((total, { count }) => total + count, 0);
  if (modes.includes('off'))
    return `accessControl is off on ${modes.length > 1 ? 'some' : 'all'} brokers, which check no clients; restart them with accessControl=audit to learn who would be refused`;
  if (requests > 0)
    return `${counted(requests, 'request')} ${requests === 1 ? verb.replace('were', 'was') : verb} refused by access control`;
  const none = `no clients ${verb} refused by access control since ${timeText(observedSinceMs)}`;
  return incomplete ? `${none}, but this list is incomplete` : none;
}
