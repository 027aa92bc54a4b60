/** Ends `init` without changing the project. */
import { fail } from "../terminal/run.ts";

/**
 * @param problem one sentence without its full stop, which says why `init` cannot continue
 * @param advice what the user can do instead, in whole sentences
 */
export const refuse = (problem: string, advice: string): never =>
  fail(`${problem}. Nothing was changed.\n\n${advice.trimEnd()}`);

export const INIT_COMMAND = "npx --no-install onecount init";

export const PROXY_ADVICE =
  "To leave this Worker as it is and put a rate-limiting Worker in front of it, run init again with --proxy.";
