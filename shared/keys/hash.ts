/**
 * HalfSipHash-2-4 with a 64-bit result, the 32-bit variant of SipHash (Aumasson and Bernstein,
 * https://github.com/veorq/SipHash, halfsiphash.c). The hash has a secret key, because clients that can
 * predict table slots could fill a part of the client table. This variant needs neither BigInt nor
 * allocation.
 */

/** 128 bits as 32 hex digits. The first 16 digits are the tag under which isolates keep the key. */
export type KeyHash = string;

/** The input: `bytes` bytes, four in each word, lowest first. The rest of the words is ignored. */
export interface Message {
  words: Int32Array;
  bytes: number;
}

/**
 * Hashes a message with a 64-bit key. `k0` and `k1` are its two words, read little-endian. `out[0]` receives
 * the first four bytes of the reference implementation's result, `out[1]` the last four, both little-endian.
 */
export function halfSipHash64(k0: number, k1: number, message: Message, out: Int32Array | Uint32Array): void {
  const { words, bytes } = message;
  const fullWords = bytes >> 2;
  const tailBytes = bytes & 3;
  // The last block: the remaining bytes, and the length modulo 256.
  const last = (bytes << 24) | (tailBytes === 0 ? 0 : (words[fullWords] ?? 0) & ((1 << (8 * tailBytes)) - 1));
  let v0 = k0 | 0;
  let v1 = k1 ^ 0xee;
  let v2 = 0x6c796765 ^ k0;
  let v3 = 0x74656462 ^ k1;
  // Two rounds for each block and twice four at the end, all in one loop, so that the state stays in
  // registers.
  for (let block = 0; block <= fullWords + 4; block++) {
    const word = block < fullWords ? (words[block] ?? 0) : block === fullWords ? last : 0;
    v3 ^= word;

    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v0 = (v0 << 16) | (v0 >>> 16);
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);

    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v0 = (v0 << 16) | (v0 >>> 16);
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);

    v0 ^= word;
    if (block === fullWords) {
      v2 ^= 0xee;
    }
    if (block === fullWords + 2) {
      out[0] = v1 ^ v3;
      v1 ^= 0xdd;
    }
  }
  out[1] = v1 ^ v3;
}

/** Encodes a string as a message, in UTF-16 little-endian. Any string is valid, even with lone surrogates. */
export function encodeText(text: string): Message {
  const words = new Int32Array((text.length + 1) >> 1);
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    words[at >> 1] = (words[at >> 1] ?? 0) | (at % 2 === 0 ? unit : unit << 16);
  }
  return { words, bytes: 2 * text.length };
}

const DIGEST_CHUNK = 8_192;

/** Hashes a text of any length to 16 hex digits, in constant memory and without a secret. */
export function digestText(text: string): string {
  const state = new Int32Array(2);
  for (let at = 0; at < text.length; at += DIGEST_CHUNK) {
    halfSipHash64(state[0] ?? 0, state[1] ?? 0, encodeText(text.slice(at, at + DIGEST_CHUNK)), state);
  }
  return hex64(state[0] ?? 0, state[1] ?? 0);
}

/** A 32-bit number as 8 hex digits. */
export const hex32 = (word: number): string => (word >>> 0).toString(16).padStart(8, "0");

/** Two 32-bit numbers as 16 hex digits. */
export const hex64 = (high: number, low: number): string => hex32(high) + hex32(low);
