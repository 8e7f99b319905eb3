/** A failed assertion: the program is in a state that should be impossible, and must stop. */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure';
}

/**
 * Checks an invariant, also in production. Use one condition per call.
 * @throws AssertionFailure with `message`
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionFailure(message);
}

/** Returns `value` after asserting that it is a safe integer. `what` names it in the error. */
export function assertSafeInteger(value: number, what: string): number {
  if (!Number.isSafeInteger(value))
    throw new AssertionFailure(`${what} is not a safe integer: ${value}`);
  return value;
}
