/**
 * The words of a quiet client's entry in the table, 32 bits each. This file imports nothing: only then does a bundler write the
 * numbers into the code that reads an entry, for each request.
 */

/** The client's tag. */
export const TAG_HI = 0;
export const TAG_LO = 1;
/** Lower half: the rule's index, plus one; 0 marks an empty place. Upper half: the index of the client's record, plus one. */
export const LINKS = 2;
/** When cost was admitted last, ms, wrapped to 32 bits: compare by difference. */
export const AT = 3;
/** What was admitted, and how long before AT, in LAST words: see last-spent.ts. */
export const SPENT = 4;
export const LAST = 5;
export const WORDS: number = SPENT + LAST;

/** The bits of half a word, and the most that they hold. */
export const HALF = 16;
export const HALF_MAX: number = 2 ** HALF - 1;

/** Entries that share a set: a few cache lines. */
export const SET_SIZE = 8;
export const SET_WORDS: number = SET_SIZE * WORDS;

/** Bytes of one entry: its words, its own floor, and its part of the two numbers of its set's floor. */
export const ENTRY_BYTES: number = 4 * WORDS + 2 + (2 * 8) / SET_SIZE;
