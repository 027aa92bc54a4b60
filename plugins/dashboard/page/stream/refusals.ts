/** Explains why the platform refuses calls to hubs. */
import { isFreePlanExhausted } from "../../../../platform/errors.ts";
import { formatList } from "../phrases.ts";
import type { State } from "./state.ts";

/** Returns one sentence for each error message, with the affected regions. Pure. */
export function describeHubErrors({ silent }: Pick<State, "silent">): readonly string[] {
  const errors = new Set(Array.from(silent.values()).filter((error) => error !== undefined));
  return Array.from(errors, (error) => {
    const regions = Array.from(silent.keys()).filter((region) => silent.get(region) === error);
    const message = `No data from ${formatList(regions)}. Cloudflare reports: "${error}"`;
    return isFreePlanExhausted(error)
      ? `${message} Until midnight UTC the Durable Objects are unavailable, and each rule falls back to its setting for outages.`
      : message;
  });
}
