/** Hashes the keys that rules count by. The hash identifies a client everywhere. */

import { encodeText, halfSipHash64, hex64, type KeyHash, type Message } from "./hash.ts";

/**
 * The shared key of all requests without a usable IP address. They share one quota, so they neither bypass
 * the limit nor cause an error.
 */
export const UNKNOWN_ADDRESS = "unknown";

/** The input of a key's hash: bytes or a string. */
export type KeyMessage = Message | string;

/** 32-bit words of the secret, 256 bits in all, such as the SHA-256 of `KEY_SECRET`. */
export const SECRET_WORDS = 8;

/**
 * Hashes keys under one rule, with the same result in all isolates of a deployment. The hash key is derived
 * from the rule's version, so a client's hashes under two rules cannot be linked.
 */
export class KeyHasher {
  readonly #tagKey = new Int32Array(2);
  readonly #restKey = new Int32Array(2);
  readonly #tag = new Int32Array(2);
  readonly #rest = new Int32Array(2);
  readonly #version: string;
  /**
   * It is dropped once the keys are derived. That happens on first use, because a new isolate needs few of its rules.
   */
  #secret: Readonly<ArrayLike<number>> | undefined;

  /**
   * @param secret at least `SECRET_WORDS` words of 32 bits
   * @param version the rule's version
   */
  constructor(secret: Readonly<ArrayLike<number>>, version: string) {
    if (secret.length < SECRET_WORDS) {
      throw new RangeError(`a key secret must have ${SECRET_WORDS} words of 32 bits`);
    }
    this.#secret = secret;
    this.#version = version;
  }

  #deriveKeys(secret: Readonly<ArrayLike<number>>): void {
    deriveKey(secret, 0, `tag.${this.#version}`, this.#tagKey);
    deriveKey(secret, 4, `rest.${this.#version}`, this.#restKey);
    this.#secret = undefined;
  }

  /** The first 32 bits of the last computed tag, signed. */
  get hi(): number {
    return this.#tag[0] ?? 0;
  }
  /** The last 32 bits of the last computed tag, signed. */
  get lo(): number {
    return this.#tag[1] ?? 0;
  }

  /** Computes the 64-bit tag of a key into `hi` and `lo`. Allocates nothing if the key is bytes. */
  tag(key: KeyMessage): void {
    if (this.#secret !== undefined) {
      this.#deriveKeys(this.#secret);
    }
    halfSipHash64(this.#tagKey[0] ?? 0, this.#tagKey[1] ?? 0, toMessage(key), this.#tag);
  }

  /**
   * The 128-bit hash that names the owner, as 32 hex digits. The first 16 are the tag, which is also stored
   * in `hi` and `lo`.
   */
  hash(key: KeyMessage): KeyHash {
    const rest = this.hashRest(key);
    return hex64(this.hi, this.lo) + hex64(rest[0] ?? 0, rest[1] ?? 0);
  }

  /** Like `tag`, and returns the two words of the hash that follow the tag. The next call overwrites them. */
  hashRest(key: KeyMessage): Int32Array {
    this.tag(key);
    halfSipHash64(this.#restKey[0] ?? 0, this.#restKey[1] ?? 0, toMessage(key), this.#rest);
    return this.#rest;
  }
}

/**
 * A fingerprint of a secret, as 8 hex digits. It differs from the hash of every key, because no rule has an
 * empty version.
 */
export const getSecretId = (secret: Readonly<ArrayLike<number>>): string =>
  new KeyHasher(secret, "").hash("").slice(0, 8);

const toMessage = (key: KeyMessage): Message => (typeof key === "string" ? encodeText(key) : key);

/**
 * Derives a key from four words of the secret, by combining two hashes with different keys. Their texts
 * differ, because otherwise a secret with repeated words would cancel out to 0.
 */
function deriveKey(secret: Readonly<ArrayLike<number>>, from: number, text: string, out: Int32Array): void {
  const other = new Int32Array(2);
  halfSipHash64(secret[from] ?? 0, secret[from + 1] ?? 0, encodeText(`${text}.0`), out);
  halfSipHash64(secret[from + 2] ?? 0, secret[from + 3] ?? 0, encodeText(`${text}.1`), other);
  for (let i = 0; i < 2; i++) {
    out[i] = (out[i] ?? 0) ^ (other[i] ?? 0);
  }
}

/** The digits of a key's hash that form its tag. */
const TAG_DIGITS = 16;

/** The tag in a key's hash, as 16 digits. */
export const getTagDigits = (key: KeyHash): string => key.slice(0, TAG_DIGITS);

/**
 * The tag in a key's hash, as two signed 32-bit numbers. Isolates use it to find the client of an
 * announcement.
 */
export const parseTag = (key: KeyHash): { hi: number; lo: number } => ({
  hi: parseHexWord(key, 0),
  lo: parseHexWord(key, 8),
});

/**
 * Parses eight hex digits as 32 bits. This is optimized for speed, because every isolate runs it for every
 * announcement.
 */
function parseHexWord(hex: string, start: number): number {
  let word = 0;
  for (let i = start; i < start + 8; i++) {
    const code = hex.charCodeAt(i);
    // The lower half of a digit's code is its value. For letters it is 1 for "a", so 9 is added.
    word = (word << 4) | ((code & 0xf) + (code > 0x39 ? 9 : 0));
  }
  return word;
}
