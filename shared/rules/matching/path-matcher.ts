/**
 * Matches a path pattern in a single pass, with a bit-parallel NFA. A state stands for a position in the
 * pattern. All active states advance together with each character, 32 at a time. The work is at most |path| ×
 * |pattern| ÷ 32, whatever path a client chooses.
 *
 * The diagram shows each state and the character that it expects. The last state accepts:
 *
 *      "/"      "a"      [^/]              "/"
 *    0 ────► 1 ────► 2 ────► 3 ──────────────► 4        /a:name/*
 *                            ⟲ [^/]            ⟲ any
 */
import { maskEscapes } from "../../request/path.ts";
import { ANY, GLOBSTAR, isLiteral, NAME, SEGMENTS } from "./path-pattern.ts";

export type PathMatcher = (path: string) => boolean;

const SLASH = 0x2f;
/** Paths are ASCII after normalisation. */
const ASCII_CODES = 128;
const WORD_BITS = 32;

/** Only such a digit can match inside an escape, as the `0` of `*0` would in `%d0%b0`. */
const HEX_AFTER_WILDCARD = new RegExp(`[${ANY}${NAME}${SEGMENTS}][0-9a-f]`);

/** Compiles a matcher for normalised paths. The matcher never throws. */
export function compilePathMatcher(segments: readonly string[]): PathMatcher {
  if (!HEX_AFTER_WILDCARD.test(segments.join("/"))) {
    return compileTextMatcher(segments);
  }
  const matches = compileTextMatcher(segments.map(maskEscapes));
  return (path) => matches(maskEscapes(path));
}

/** Compiles a matcher that treats escapes as plain text. The matcher allocates nothing and never throws. */
export function compileTextMatcher(segments: readonly string[]): PathMatcher {
  const firstWildcard = segments.findIndex((segment) => !isLiteral(segment));
  const text = `/${segments.join("/")}`;
  if (firstWildcard === -1) {
    return (path) => path === text;
  }
  if (firstWildcard === segments.length - 1 && segments[firstWildcard] === GLOBSTAR) {
    const base = text.slice(0, -2);
    return (path) =>
      path.startsWith(base) && (path.length === base.length || path.charCodeAt(base.length) === SLASH);
  }
  const automaton = new Automaton(segments);
  return (path) => automaton.accepts(path);
}

function setBit(words: Int32Array, index: number): void {
  words[index >>> 5] = (words[index >>> 5] ?? 0) | (1 << (index & 31));
}

class Automaton {
  /**
   * The literal text at the start of the pattern. This text is compared first, and its states are skipped.
   */
  readonly #literalPrefix: string;
  readonly #wordCount: number;
  /**
   * The row of `#transitions` for each character. Characters that are not in the pattern share row 0, and `/`
   * has its own row.
   */
  readonly #rowByChar = new Uint8Array(ASCII_CODES);
  /** For each row, the states that advance on that character. */
  readonly #transitions: Int32Array;
  /**
   * The states that loop on any character, and (`#loopOnNonSlash`) the states that loop on any character
   * except `/`.
   */
  readonly #loopOnAny: Int32Array;
  readonly #loopOnNonSlash: Int32Array;
  /**
   * The states for `**` between slashes. `**` can match zero segments, so the `/` before it may also count as
   * the `/` after it.
   */
  readonly #skippable: Int32Array;
  readonly #accepting: Int32Array;
  readonly #initial: Int32Array;
  readonly #states: Int32Array;

  constructor(segments: readonly string[]) {
    /** The character that each state expects. `NAME` stands for any character except `/`. */
    const expectedChars: string[] = [];
    const anyLoops: number[] = [];
    const nameLoops: number[] = [];
    const skippable: number[] = [];
    const accepting: number[] = [];
    segments.forEach((segment, index) => {
      expectedChars.push("/");
      for (const character of segment) {
        const state = expectedChars.length;
        if (character === ANY || character === SEGMENTS || character === GLOBSTAR) {
          anyLoops.push(state);
        }
        if (character === NAME || character === SEGMENTS) {
          expectedChars.push(NAME);
        }
        if (character === NAME) {
          nameLoops.push(state + 1);
        }
        if (character === GLOBSTAR) {
          (index === segments.length - 1 ? accepting : skippable).push(state);
        }
        if (isLiteral(character)) {
          expectedChars.push(character);
        }
      }
    });
    // The `/` before a final `**` is optional.
    accepting.push(...accepting.map((state) => state - 1), expectedChars.length);

    this.#wordCount = Math.floor(expectedChars.length / WORD_BITS) + 1;
    this.#loopOnAny = this.#toBitSet(anyLoops);
    this.#loopOnNonSlash = this.#toBitSet([...anyLoops, ...nameLoops]);
    this.#skippable = this.#toBitSet(skippable);
    this.#accepting = this.#toBitSet(accepting);
    const start = Math.min(
      ...anyLoops,
      expectedChars.indexOf(NAME) === -1 ? expectedChars.length : expectedChars.indexOf(NAME),
    );
    this.#literalPrefix = expectedChars.slice(0, start).join("");
    this.#initial = this.#toBitSet(skippable.includes(start) ? [start, start + 1] : [start]);
    this.#states = new Int32Array(this.#wordCount);
    const rows = [
      "",
      "/",
      ...new Set(expectedChars.filter((character) => character !== "/" && character !== NAME)),
    ];
    this.#transitions = new Int32Array(rows.length * this.#wordCount);
    expectedChars.forEach((expected, state) => {
      for (let row = 0; row < rows.length; row++) {
        if (expected === rows[row] || (expected === NAME && rows[row] !== "/")) {
          setBit(this.#transitions, row * this.#wordCount * WORD_BITS + state);
        }
      }
    });
    rows.forEach((character, row) => {
      if (row > 0) {
        this.#rowByChar[character.charCodeAt(0)] = row;
      }
    });
  }

  #toBitSet(states: readonly number[]): Int32Array {
    const set = new Int32Array(this.#wordCount);
    for (const state of states) {
      setBit(set, state);
    }
    return set;
  }

  accepts(path: string): boolean {
    if (!path.startsWith(this.#literalPrefix)) {
      return false;
    }
    if (this.#wordCount === 1) {
      return this.#acceptsInOneWord(path);
    }
    const states = this.#states;
    states.set(this.#initial);
    for (let index = this.#literalPrefix.length; index < path.length; index++) {
      if (!this.#step(path.charCodeAt(index))) {
        return false;
      }
    }
    for (let index = 0; index < states.length; index++) {
      if (((states[index] as number) & (this.#accepting[index] as number)) !== 0) {
        return true;
      }
    }
    return false;
  }

  /** A fast path, three times as fast, for patterns of up to 31 characters. Most patterns are that short. */
  #acceptsInOneWord(path: string): boolean {
    const rowByChar = this.#rowByChar;
    const transitions = this.#transitions;
    const loopOnAny = this.#loopOnAny[0] as number;
    const loopOnNonSlash = this.#loopOnNonSlash[0] as number;
    const skippable = this.#skippable[0] as number;
    let states = this.#initial[0] as number;
    for (let index = this.#literalPrefix.length; index < path.length; index++) {
      const code = path.charCodeAt(index);
      const moved = (states & (transitions[rowByChar[code] ?? 0] as number)) << 1;
      if (code === SLASH) {
        states = moved | (states & loopOnAny);
        states |= (states & skippable) << 1;
      } else {
        states = moved | (states & loopOnNonSlash);
      }
      if (states === 0) {
        return false;
      }
    }
    return (states & (this.#accepting[0] as number)) !== 0;
  }

  /** Advances all states by one character. Returns false if no state remains active. */
  #step(code: number): boolean {
    const states = this.#states;
    const isSlash = code === SLASH;
    const loops = isSlash ? this.#loopOnAny : this.#loopOnNonSlash;
    const row = (this.#rowByChar[code] ?? 0) * this.#wordCount;
    /** The highest state of a word advances to the lowest of the next word. */
    let carry = 0;
    let skipCarry = 0;
    let activeBits = 0;
    for (let index = 0; index < states.length; index++) {
      const word = states[index] as number;
      const moved = word & (this.#transitions[row + index] as number);
      let next = (moved << 1) | carry | (word & (loops[index] as number));
      carry = moved >>> 31;
      if (isSlash) {
        next |= skipCarry;
        const skipping = next & (this.#skippable[index] as number);
        skipCarry = skipping >>> 31;
        next |= skipping << 1;
      }
      states[index] = next;
      activeBits |= next;
    }
    return activeBits !== 0;
  }
}
