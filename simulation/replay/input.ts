/** Reads the rules and the requests of a replay. */
import { basename } from "node:path";
import { fail } from "../../cli/terminal/run.ts";
import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { findRules, type ReplaySetup } from "../../cli/traffic/replay/rules.ts";
import { DEFAULT_WRANGLER_FILE } from "../tools/default-config.ts";
import type { ReplayOptions } from "./options.ts";

/** All requests are kept in memory, at about 300 bytes each. */
const REQUESTS_MAX = 1_000_000;

/** The default rules are those of this repository. */
export const loadRules = ({ rules, env }: ReplayOptions): ReplaySetup =>
  rules === undefined
    ? { ...findRules(DEFAULT_WRANGLER_FILE, env), from: basename(DEFAULT_WRANGLER_FILE) }
    : findRules(rules, env);

export function collectEntries(entries: Iterable<LogEntry>): readonly LogEntry[] {
  const all: LogEntry[] = [];
  for (const entry of entries) {
    if (all.push(entry) > REQUESTS_MAX) {
      fail(`the selected period has more than ${REQUESTS_MAX} requests. Choose a shorter --for`);
    }
  }
  return all;
}
