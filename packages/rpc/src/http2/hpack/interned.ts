/**
 * The same text as V8's one shared copy of it, which is compared with a string literal by address
 * instead of by content. Each call looks up about ten header names among its fields.
 */
export function interned(text: string): string {
  const keys = Object.create(null) as Record<string, boolean>;
  keys[text] = true;
  return Object.keys(keys)[0]!;
}
