import { only, type Diagnosed, type Event, type Span } from '../history/events.js';
import { type Evidence } from './evidence.js';

/**
 * Findings about the past, the machine or the clients. They outlast a fault or have other causes, so
 * they do not have to clear.
 */
const UNRELATED: readonly string[] = [
  'leader-unsteady',
  'superseded-data',
  'clock',
  'disk-filling',
  'disk-held',
  'disk-full-soon',
  'certificate',
  'certificate-authority',
  'versions-differ',
  'upgrade-pending',
  'client-refused',
  'client-would-be-refused',
  'transactions-parked',
  'subscriptions-differ',
  'dead-lettering',
  // S3 outages overlap the faults.
  's3-backlog',
  's3-failing',
];

/** The codes of the findings that describe a present fault. */
export function faultCodes(codes: readonly string[]): string[] {
  return codes.filter((code) => !UNRELATED.includes(code));
}

/**
 * Checks that `raftmq doctor` names each lasting fault, and that its findings clear after each fault.
 * The last diagnosis of a span decides, because detection takes time.
 */
export function checkDoctor(evidence: Evidence, events: readonly Event[]): void {
  const diagnoses = only(events, 'doctor');
  const lastWithin = ({ fromMs, toMs }: Span): Diagnosed | undefined =>
    diagnoses.findLast((one) => one.fromMs >= fromMs && one.toMs <= toMs);
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

  for (const lasting of only(events, 'lasting')) {
    const { kind, namedBy, fromMs, toMs } = lasting;
    const codes = lastWithin(lasting)?.codes ?? [];
    if (namedBy.some((code) => codes.includes(code))) continue;
    const text = `after ${seconds(toMs - fromMs)} of ${kind}, doctor reported ${codes.join(', ') || 'nothing'} instead of ${namedBy.join(' or ')}`;
    evidence.find('misreported', toMs, text);
  }
  const faults = only(events, 'fault');
  for (const [i, { kind, wholeMs }] of faults.entries()) {
    const last = lastWithin({ fromMs: wholeMs, toMs: faults[i + 1]?.fromMs ?? Infinity });
    if (last === undefined || faultCodes(last.codes).length === 0) continue;
    const text = `doctor still reported ${faultCodes(last.codes).join(', ')} ${seconds(last.fromMs - wholeMs)} after the recovery from ${kind}`;
    evidence.find('misreported', last.fromMs, text);
  }
}
