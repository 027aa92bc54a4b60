/**
 * The layout of a client's entry in the table, in 32-bit words. Do not add imports to this file. The bundler
 * only inlines these constants into the per-request code if the file has none.
 */

/** The client's tag. */
export const TAG_HI = 0;
export const TAG_LO = 1;
/**
 * Lower half: the rule's index plus one, where 0 marks an empty slot. Upper half: the index of the client's
 * record plus one.
 */
export const LINKS = 2;
/** When cost was last allowed, in ms, wrapped to 32 bits. Compare such times by their difference. */
export const SPENT_AT = 3;
/**
 * The start of the spend history: HISTORY_WORDS words, each with a cost and its age relative to SPENT_AT. See
 * spend-history.ts.
 */
export const SPENT = 4;
export const HISTORY_WORDS = 5;
export const ENTRY_WORDS: number = SPENT + HISTORY_WORDS;

/** The number of bits in half a word, and the largest value that fits in them. */
export const HALF_BITS = 16;
export const HALF_MAX: number = 2 ** HALF_BITS - 1;

/** The number of entries in a set. A set spans a few cache lines. */
export const SET_SIZE = 8;
export const SET_WORDS: number = SET_SIZE * ENTRY_WORDS;

/**
 * The size of one entry in bytes: its words, its own floor, and its part of the two numbers that store its
 * set's floor.
 */
export const ENTRY_BYTES: number = 4 * ENTRY_WORDS + 2 + (2 * 8) / SET_SIZE;
