/*
 * The audit log of one node: every administrative change with its result, and every refusal.
 *
 * Events go to the log output whatever the log level is, and optionally to a file. Recent events
 * stay in memory for the admin API; changes and refusals are kept apart, so that refusals cannot
 * displace changes, and a busy user displaces only its own. `GuardedServer` records changes, and the
 * `Authorizer` refusals. See ADR 0040.
 */

import { appendFileSync } from 'node:fs';
import {
  errorText,
  fileOutput,
  LogRateLimiter,
  MqError,
  subject,
  text,
  untilAuditWritten,
  type Clock,
  type LineOutput,
  type Logger,
  type ProbedMetric,
} from '@raftmq/base';
import { clip, TEXT_LENGTH_MAX, type AuditEvent, type EventContent } from './audit-event.js';
import { type Caller } from './caller.js';
import { ChangeJournal } from './change-journal.js';
import { sourceIpOf } from './evaluate.js';
import { EventLimiter } from './event-limiter.js';
import { FairTable } from './fair-table.js';
import { BROKER_IDENTITY } from './identity.js';
import { type Refusal } from './refusal.js';
import { RefusalTable } from './refusal-table.js';

/** The audit settings of brokers and NameServers. */
export const auditSettings = subject('Security', {
  auditLogFile: text({
    default: '',
    doc: 'File to which audit events are appended as JSON lines, in addition to the log output. It can be rotated by renaming. Empty = no file.',
  }),
});

/** What a request changes. Name each detail explicitly, so that no secret gets in by accident. */
export interface Change {
  readonly resource: string;
  /** Values that are undefined or '' are omitted. */
  readonly details?: Readonly<Record<string, string | number | boolean | undefined>>;
  /**
   * For requests that tools repeat many times. Identical ones are then counted and written together:
   * every 10 seconds for the steps of one `operation`, and every 10 minutes for a `stream` of data.
   */
  readonly repeats?: 'operation' | 'stream';
}

/** The result of a change. */
export type Outcome = Pick<AuditEvent, 'result' | 'error'>;

/** One refused request. */
export interface RefusedRequest {
  /** The user, or the name that the client claimed. */
  readonly user: string;
  /** Whether the user exists. Made-up names do not get a rate limit of their own. */
  readonly isKnownUser: boolean;
  readonly reason: string;
  readonly resource: string;
  readonly action: string;
  readonly isEnforced: boolean;
  readonly error: Error;
  readonly remedy: () => string;
}

export interface AuditLogOptions {
  /** '' = none. */
  readonly file: string;
  /** Identifies this node in the lines of the file. */
  readonly node: Readonly<Record<string, string | number>>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Stands for a tool that signs with the cluster secret. No user name contains a space. */
const CLUSTER_SECRET_USER = '(cluster secret)';
/** Of each kind. */
const RECENT_EVENTS_MAX = 5_000;
const LOG_INTERVAL_MS = 10_000;
/** How long a response waits for its event. RocketMQ's clients time out after 3 s. */
const WRITE_WAIT_MS = 1_000;
const STREAM_INTERVAL_MS = 600_000;
const REFUSALS_PER_SOURCE_MAX = 10;
const REPEATED_CHANGES_PER_SOURCE_MAX = 1_000;
/** The refusals whose user is only a claim, so that they count for the client's host. */
const UNVERIFIED_REASONS: ReadonlySet<string> = new Set<Refusal['reason']>([
  'no_credentials',
  'unknown_user',
  'wrong_signature',
  'throttled',
  'disabled',
  'not_ready',
  'not_broker',
]);

export class AuditLog {
  readonly refusals = new RefusalTable();
  /** When this node began to record refusals, in Unix milliseconds. */
  readonly startedAtMs: number;
  readonly #options: AuditLogOptions;
  readonly #logger: Logger & { level?: string };
  readonly #recent = {
    change: new FairTable<number, AuditEvent>(RECENT_EVENTS_MAX),
    refusal: new FairTable<number, AuditEvent>(RECENT_EVENTS_MAX),
  };
  readonly #limiters: Readonly<
    Record<'refusal' | 'anonymous' | 'operation' | 'stream', EventLimiter>
  >;
  readonly #written = { change: 0, refusal: 0 };
  readonly #failureLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #lateLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #file: LineOutput | null;
  #journal: ChangeJournal | null = null;
  #sequence = 0;
  #writeFailures = 0;
  #lateEvents = 0;

  /** @throws MqError CONFIG_INVALID if the file cannot be written */
  constructor(options: AuditLogOptions) {
    const { clock, logger, file } = options;
    this.#options = options;
    this.startedAtMs = clock.wallMs();
    this.#logger = logger.child({ audit: true });
    if (this.#logger.level !== undefined) this.#logger.level = 'info';
    const limiter = (intervalMs: number, eventsPerSourceMax: number): EventLimiter =>
      new EventLimiter({
        clock,
        intervalMs,
        eventsPerSourceMax,
        write: (event, count) => this.#write(event, count),
      });
    this.#limiters = {
      refusal: limiter(LOG_INTERVAL_MS, REFUSALS_PER_SOURCE_MAX),
      anonymous: limiter(STREAM_INTERVAL_MS, REFUSALS_PER_SOURCE_MAX),
      operation: limiter(LOG_INTERVAL_MS, REPEATED_CHANGES_PER_SOURCE_MAX),
      stream: limiter(STREAM_INTERVAL_MS, REPEATED_CHANGES_PER_SOURCE_MAX),
    };
    try {
      if (file !== '') appendFileSync(file, '', { mode: 0o600 });
    } catch (cause) {
      throw new MqError(
        'CONFIG_INVALID',
        `cannot write auditLogFile "${file}": ${errorText(cause)}; create its directory and give this process access`,
        { cause },
      );
    }
    const onError = (error: unknown, events: number): void => this.#failed(error, events);
    this.#file = file === '' ? null : fileOutput('auditLogFile', file, { mode: 0o600, onError });
  }

  /** Loads the changes from before the last restart, and stores further ones. Call it first. */
  keepChangesIn(directory: string): void {
    this.#journal = new ChangeJournal(directory, RECENT_EVENTS_MAX, () =>
      this.#recent.change.rows(),
    );
    for (const event of this.#journal.load()) {
      this.#remember(event);
      this.#sequence = Math.max(this.#sequence, event.sequence);
    }
  }

  /**
   * Records a change. Send its response when this resolves: the event is then in the log output and
   * the file, or is counted as late or dropped. Never rejects.
   */
  async changed(caller: Caller, change: Change, outcome: Outcome): Promise<void> {
    const before = this.#written.change;
    this.#record(caller, change, outcome);
    // A repetition is only counted.
    if (this.#written.change === before) return;
    const outputs = await untilAuditWritten(WRITE_WAIT_MS);
    if (outputs.length === 0) return;
    this.#lateEvents++;
    const suppressed = this.#lateLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed === null) return;
    this.#options.logger.error(
      { outputs, timeoutMs: WRITE_WAIT_MS, suppressed },
      'responded before the audit event was written; check the log collector and the disk of the log',
    );
  }

  #record(caller: Caller, { resource, details = {}, repeats }: Change, outcome: Outcome): void {
    const given = Object.entries(details).filter(([, value]) => (value ?? '') !== '');
    const event: EventContent = {
      kind: 'change',
      user: caller.userName ?? (caller.identity === BROKER_IDENTITY ? CLUSTER_SECRET_USER : ''),
      address: caller.address,
      api: caller.api,
      action: caller.method,
      resource: clip(resource),
      details: Object.fromEntries(
        given.map(([name, value]) => [name, clip(String(value), TEXT_LENGTH_MAX)]),
      ),
      result: outcome.result,
      error: clip(outcome.error, TEXT_LENGTH_MAX),
    };
    if (repeats === undefined) return this.#write(event, 1);
    const key = JSON.stringify([event.action, event.resource, event.details, event.result]);
    this.#limiters[repeats].add(`${sourceIpOf(caller.address)} ${event.user}`, key, () => event);
  }

  /** Counts a refusal, and writes it unless its user, host and reason have written too many. */
  refused(caller: Caller, refusal: RefusedRequest): void {
    const { reason, action, isEnforced: enforced } = refusal;
    const user = clip(refusal.user);
    const resource = clip(refusal.resource);
    const { address, api, method } = caller;
    const host = sourceIpOf(address);
    const clientId = clip(caller.clientId);
    const source = `${reason} ${host} ${refusal.isKnownUser ? user : ''}`;
    const key = `${action} ${resource} ${user}`;
    const nowMs = this.#options.clock.wallMs();
    const row = this.refusals.open(source, key, () => ({
      user,
      host,
      reason,
      resource,
      action,
      enforced,
      method,
      clientId,
      connectionId: '',
      remedy: clip(refusal.remedy(), TEXT_LENGTH_MAX),
      firstMs: nowMs,
      lastMs: 0,
      count: 0,
    }));
    row.count++;
    row.lastMs = nowMs;
    row.method = method;
    row.clientId = clientId;
    row.connectionId = caller.connection?.id ?? '';
    // In audit mode, every request of every client without credentials gets here.
    this.#limiters[enforced || user !== '' ? 'refusal' : 'anonymous'].add(source, key, () => ({
      kind: 'refusal',
      user,
      address,
      api,
      action: method,
      resource,
      details: {
        reason,
        ...(action === '' ? {} : { [reason === 'quota' ? 'limit' : 'needs']: action }),
        ...(clientId === '' ? {} : { clientId }),
      },
      result: enforced ? 'refused' : 'would-refuse',
      error: clip(errorText(refusal.error.cause ?? refusal.error), TEXT_LENGTH_MAX),
    }));
  }

  /** The recent events, newest first. */
  events(): readonly AuditEvent[] {
    const { change, refusal } = this.#recent;
    return [...change.rows(), ...refusal.rows()].sort((a, b) => b.sequence - a.sequence);
  }

  /** Writes the repetitions that are only counted so far. */
  close(): void {
    for (const limiter of Object.values(this.#limiters)) limiter.close();
  }

  metrics(): ProbedMetric[] {
    return [
      {
        name: 'raftmq_audit_events_total',
        help: 'Events written to the audit log, by kind: change or refusal.',
        kind: 'counter',
        labels: ['kind'],
        read: () =>
          Object.entries(this.#written).map(([kind, value]) => ({ labels: { kind }, value })),
      },
      {
        name: 'raftmq_audit_write_failures_total',
        help: 'Audit events that could not be written to auditLogFile or to the data directory.',
        kind: 'counter',
        read: () => this.#writeFailures,
      },
      {
        name: 'raftmq_audit_late_events_total',
        help: 'Changes whose response was sent before their audit event was written, because the log output or auditLogFile had stalled for a second.',
        kind: 'counter',
        read: () => this.#lateEvents,
      },
      {
        name: 'raftmq_audit_refusals_dropped_total',
        help: 'Rows displaced from the full list of refused clients.',
        kind: 'counter',
        read: () => this.refusals.dropped,
      },
    ];
  }

  #remember(event: AuditEvent): void {
    const { kind, user, address, details, sequence } = event;
    const isClaimed = kind === 'refusal' && UNVERIFIED_REASONS.has(details['reason'] ?? '');
    // No user name contains a space.
    const source = isClaimed ? `host ${sourceIpOf(address)}` : user;
    this.#recent[kind].open(source, sequence, () => event);
  }

  #write(content: EventContent, count: number): void {
    const { clock, node } = this.#options;
    const timeMs = clock.wallMs();
    this.#sequence = Math.max(this.#sequence + 1, Math.floor(timeMs) * 1_000);
    const event = { timeMs, sequence: this.#sequence, ...content, count };
    const { kind, details, error, ...rest } = content;
    this.#remember(event);
    this.#written[kind]++;
    const fields = { ...rest, ...(error === '' ? {} : { error }), details, count };
    if (kind === 'change') this.#logger.info(fields, 'administrative change');
    else if (content.result === 'refused') this.#logger.warn(fields, 'call refused');
    else this.#logger.warn(fields, 'call would be refused');
    if (kind === 'change') this.#store(() => this.#journal?.append(event));
    if (this.#file === null) return;
    const line = JSON.stringify({ time: new Date(timeMs), ...node, ...content, count });
    this.#file.write(`${line}\n`, 'audit');
  }

  /** A full disk must not fail the requests that would free space. */
  #store(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#failed(error, 1);
    }
  }

  #failed(error: unknown, events: number): void {
    this.#writeFailures += events;
    const suppressed = this.#failureLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed !== null)
      this.#logger.error({ error: errorText(error), suppressed }, 'failed to store audit event');
  }
}
