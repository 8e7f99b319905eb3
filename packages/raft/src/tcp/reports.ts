import { errorText, writeInt64, type Logger, type SchedulingClock } from '@raftmq/base';
import { type NodeId } from '../core/types.js';
import {
  ControlReader,
  FRAME_PREFIX_SIZE_BYTES,
  frameKind,
  newFrame,
  sealFrame,
  textSizeBytes,
  writeText,
} from './frame.js';

/** The first format version in which members exchange reports. */
export const REPORTS_VERSION = 12;

/**
 * Returns this member's report, as text of at most 4,000 bytes that the transport does not interpret.
 * @param stopsVoting the caller is about to force a leader, so this member must stop voting first (R42)
 */
export type Reporter = (stopsVoting: boolean) => Promise<string>;

interface ReportCallsOptions {
  readonly reporter: Reporter | undefined;
  /** @returns false if the peer is not connected, or does not know these frames */
  readonly send: (peer: NodeId, frame: Buffer) => boolean;
  readonly timeoutMs: number;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
}

/** Asks peers for their reports, and responds to their requests. Raft's terms play no part in it. */
export class ReportCalls {
  readonly #options: ReportCallsOptions;
  /** By `peer/id`. */
  readonly #waiting = new Map<string, (report: string | null) => void>();
  #lastId = 0;

  constructor(options: ReportCallsOptions) {
    this.#options = options;
  }

  /** @returns null if the peer does not respond in time. Never rejects. */
  ask(peer: NodeId, stopsVoting: boolean): Promise<string | null> {
    const { send, clock, timeoutMs } = this.#options;
    const id = ++this.#lastId;
    const frame = newFrame(frameKind.reportRequest, 9, 0);
    frame[writeInt64(frame, id, FRAME_PREFIX_SIZE_BYTES)] = Number(stopsVoting);
    if (!send(peer, sealFrame(frame))) return Promise.resolve(null);
    return new Promise((resolve) => {
      const end = (report: string | null): void => {
        cancel();
        this.#waiting.delete(`${peer}/${id}`);
        resolve(report);
      };
      const cancel = clock.setTimer(timeoutMs, () => end(null));
      this.#waiting.set(`${peer}/${id}`, end);
    });
  }

  /**
   * Handles a frame of the kind `reportRequest` or `report`.
   * @throws MqError BAD_REQUEST if it is malformed
   */
  received(peer: NodeId, kind: number, control: Buffer): void {
    const { reporter, logger } = this.#options;
    const reader = new ControlReader(control);
    const id = reader.number();
    if (kind === frameKind.report) return this.#waiting.get(`${peer}/${id}`)?.(reader.text());
    reporter?.(asksToStopVoting(control)).then(
      (report) => this.#respond(peer, id, report),
      (error: unknown) => logger.debug({ peer, error: errorText(error) }, 'no report for a peer'),
    );
  }

  /** Ends the calls that wait. */
  close(): void {
    for (const end of [...this.#waiting.values()]) end(null);
  }

  #respond(peer: NodeId, id: number, report: string): void {
    const frame = newFrame(frameKind.report, 8 + textSizeBytes(report), 0);
    writeText(frame, report, writeInt64(frame, id, FRAME_PREFIX_SIZE_BYTES));
    this.#options.send(peer, sealFrame(frame));
  }
}

/**
 * Reads `stopsVoting` from the control part of a `reportRequest`.
 * @throws MqError BAD_REQUEST if it is malformed
 */
export function asksToStopVoting(control: Buffer): boolean {
  const reader = new ControlReader(control);
  reader.number();
  return reader.byte() !== 0;
}
