export interface JsonToken {
  readonly kind: 'name' | 'string' | 'literal' | 'syntax';
  readonly text: string;
}
/** @param isComplete false for the beginning of a body, which cannot be validated */
export declare function isJson(text: string, isComplete: boolean): boolean;
/**
 * Indents JSON. Only white space changes: parsing would round large numbers, reorder numeric names
 * and drop repeated ones.
 */
export declare function indentJson(text: string): readonly JsonToken[];
/** Lines of an offset, 16 bytes in hexadecimal, and those bytes as ASCII. */
export declare function hexDump(bytes: Uint8Array): string;
//# sourceMappingURL=body-format.d.ts.map
