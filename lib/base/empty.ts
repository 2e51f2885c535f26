/** The empty list, for the fields of objects that exist thousands of times. Each `[]` would take 32 bytes. */
export const EMPTY: readonly never[] = Object.freeze([]);
