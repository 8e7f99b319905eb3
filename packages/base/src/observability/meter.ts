/**
 * A sliding window that ends now. It starts at a multiple of `stepMs`, so it is up to one step
 * shorter than `spanMs`.
 */
export interface MeterWindow {
  readonly spanMs: number;
  readonly stepMs: number;
}

/** What a {@link Meter} has counted. */
interface MeterSums {
  readonly calls: number;
  readonly messages: number;
  readonly sizeBytes: number;
}

/** A mark is a timestamp and the three totals before it. */
const MARK_LENGTH = 4;

/**
 * A throughput meter over sliding windows, such as the last minute, hour or day. It needs no timer:
 * the first call in a step records the totals, and one mark is kept per step of a window.
 */
export class Meter implements MeterSums {
  calls = 0;
  messages = 0;
  sizeBytes = 0;
  readonly #windows: readonly MeterWindow[];
  #marks: number[] = [];
  #firstMs = 0;
  #nextStepMs = -Infinity;
  /** An earlier time means that the clock was set back, by more than a step. */
  #minMs = -Infinity;

  /** @param windows the windows to support; the step of the first must divide all other steps */
  constructor(windows: readonly MeterWindow[]) {
    this.#windows = windows;
  }

  /** Counts one call. */
  add(nowMs: number, messages: number, sizeBytes = 0): void {
    if (nowMs >= this.#nextStepMs || nowMs < this.#minMs) this.#mark(nowMs);
    this.calls++;
    this.messages += messages;
    this.sizeBytes += sizeBytes;
  }

  /** The totals since `fromMs`, which must be the start of a step within a window. */
  since(fromMs: number): MeterSums {
    const marks = this.#marks;
    let at = 0;
    while (at < marks.length && marks[at]! < fromMs) at += MARK_LENGTH;
    return {
      calls: this.calls - (marks[at + 1] ?? this.calls),
      messages: this.messages - (marks[at + 2] ?? this.messages),
      sizeBytes: this.sizeBytes - (marks[at + 3] ?? this.sizeBytes),
    };
  }

  /**
   * The totals in a window, and its length for computing rates. The length counts from the first
   * call if that is later, and is at least one step.
   */
  within({ spanMs, stepMs }: MeterWindow, nowMs: number): MeterSums & { readonly seconds: number } {
    const fromMs = Math.ceil((nowMs - spanMs) / stepMs) * stepMs;
    const seconds = Math.max(stepMs, nowMs - Math.max(fromMs, this.#firstMs)) / 1_000;
    return { ...this.since(nowMs < this.#minMs ? Infinity : fromMs), seconds };
  }

  #mark(nowMs: number): void {
    const { stepMs: shortestMs } = this.#windows[0]!;
    this.#nextStepMs = (Math.floor(nowMs / shortestMs) + 1) * shortestMs;
    this.#minMs = nowMs - shortestMs;
    if (this.calls === 0 || nowMs < this.#firstMs) this.#firstMs = nowMs;
    const marks = this.#marks;
    const isFirstOfStep = (at: number): boolean =>
      this.#windows.some(
        ({ spanMs, stepMs }) =>
          marks[at]! >= nowMs - spanMs &&
          (marks[at - MARK_LENGTH] ?? -Infinity) < marks[at]! - (marks[at]! % stepMs),
      );
    const kept: number[] = [];
    for (let at = 0; at < marks.length && marks[at]! < nowMs; at += MARK_LENGTH)
      if (isFirstOfStep(at)) kept.push(...marks.slice(at, at + MARK_LENGTH));
    kept.push(nowMs, this.calls, this.messages, this.sizeBytes);
    this.#marks = kept;
  }
}
