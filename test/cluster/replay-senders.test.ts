/** The replay of an origin's log and the Worker count the same clients, whatever those write into X-Forwarded-For. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { findRules } from "../../cli/replay/rules.ts";
import { runReplay } from "../../cli/replay/run.ts";
import { send } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const PROXY = "192.0.2.7";
const vars = { TRUSTED_PROXIES: PROXY };
const rules = [{ name: "login", match: { path: "/login" }, limit: 20, window: "1m", deadline: "10s" }];
const cluster = await ownCluster({ rules, vars, pops: ["LHR"], distance: 0 });
const folder = mkdtempSync(join(tmpdir(), "onecount-senders-"));
afterAll(() => rmSync(folder, { recursive: true }));

it.each([
  ["a guesser who invents addresses", "198.51.100.44", (at: number) => `10.9.8.${at + 1}, 8.8.${at}.4`, 1, 4],
  [
    "two clients of a trusted proxy",
    PROXY,
    (at: number) => `8.8.${at}.4, 203.0.113.${at % 12 ? 1 : 2}`,
    2,
    2,
  ],
])("%s: the same requests are denied", async (_, connecting, listOf, clients, denied) => {
  const turns = Array.from({ length: 24 }, (_, at) => at);
  const live: boolean[] = [];
  for (const at of turns) {
    const init = { method: "POST", headers: { "X-Forwarded-For": listOf(at) } };
    live.push((await send(cluster, "LHR", "/login", connecting, init)).status === 429);
  }
  const lines = turns.map(
    (at) =>
      `162.158.90.${10 + (at % 3)} - - [12/Jan/2026:07:27:${`${2 * at}`.padStart(2, "0")} +0000] "POST /login HTTP/1.1" 401 12 "-" "python-requests/2.32" "${listOf(at)}, ${connecting}"\n`,
  );
  const [log, config] = [join(folder, "origin.log"), join(folder, "wrangler.json")];
  writeFileSync(log, lines.join(""));
  writeFileSync(config, JSON.stringify({ vars: { ...vars, RULES: rules } }));
  const wish = { logs: [log], fields: {}, from: undefined, length: undefined, quotas: [], rule: undefined };
  const { tallies, seen } = await runReplay(findRules(config, undefined), wish);
  expect(turns.map((at) => tallies[0]?.denied.has(at))).toEqual(live);
  expect([seen.clients.size, live.filter(Boolean).length]).toEqual([clients, denied]);
});
