/** Shows a client's key as the application has passed it. Pure. */
import { formatKey } from "../../../shared/keys/display.ts";
import { unescapeKeyValue } from "../../../shared/request/key-text.ts";

/** The key of a site-wide ban whose IP address is not stored. Its second half begins like the client's hash. */
const HASHED_ADDRESS = /^hash=[\da-f]{16}([\da-f]{8})[\da-f]{12}$/;

/** Shortening a key can cut its last escape in two. */
const CUT_ESCAPE = /%[\da-f]{0,3}(?=[…*]$)/;

/** Removes the percent escapes of the Worker's form `source=value`. A text without a source is what an operator has typed. */
export function unescapeKey(key: string): string {
  if (!key.includes("=")) {
    return key;
  }
  const unescapePart = (part: string): string => {
    const whole = unescapeKeyValue(part);
    return whole === part ? unescapeKeyValue(part.replace(CUT_ESCAPE, "")) : whole;
  };
  return key.split("&").map(unescapePart).join("&");
}

export function formatClientKey(key: string): string {
  const tag = HASHED_ADDRESS.exec(key)?.[1];
  return tag === undefined ? formatKey(unescapeKey(key)) : `IP address ${tag} (hashed)`;
}
