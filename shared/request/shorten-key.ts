import { digestText } from "../keys/hash.ts";

/** Cloudflare's limit on a request's headers. Only a large body can supply a longer value. */
const VALUE_MAX = 128 * 1024;
/** The digest has no secret. This much of the value stays, so that nobody can forge a collision without knowing it. */
const KEPT_LENGTH = 256;

/** Replaces the end of a huge value with a digest, because a decision escapes and hashes its key several times. */
export const shortenKeyValue = (value: string): string =>
  value.length > VALUE_MAX ? `${value.slice(0, KEPT_LENGTH)}...${digestText(value)}` : value;
