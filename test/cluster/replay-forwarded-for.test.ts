/** The replay of an origin's log identifies the same clients as the Worker, whatever they send in X-Forwarded-For. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { findRules } from "../../cli/traffic/replay/rules.ts";
import { runReplay } from "../../cli/traffic/replay/run.ts";
import { send } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const PROXY = "192.0.2.7";
const vars = { TRUSTED_PROXIES: PROXY };
const rules = { login: { match: { path: "/login" }, limit: 20, window: "1h", deadline: "10s" } };
const cluster = await ownCluster({ rules, vars, pops: ["LHR"], distance: 0 });
const folder = mkdtempSync(join(tmpdir(), "onecount-senders-"));
afterAll(() => rmSync(folder, { recursive: true }));

it.each([
  [
    "a brute-force attacker who forges IP addresses",
    "198.51.100.44",
    (index: number) => `10.9.8.${index + 1}, 8.8.${index}.4`,
    1,
    4,
  ],
  [
    "two clients of a trusted proxy",
    PROXY,
    (index: number) => `8.8.${index}.4, 203.0.113.${index % 12 ? 1 : 2}`,
    2,
    2,
  ],
])(
  "%s: the replay rejects the same requests as the Worker",
  async (_, connecting, getForwardedFor, clients, denied) => {
    const indexes = Array.from({ length: 24 }, (_, index) => index);
    const live: boolean[] = [];
    for (const index of indexes) {
      const init = { method: "POST", headers: { "X-Forwarded-For": getForwardedFor(index) } };
      live.push((await send(cluster, "LHR", "/login", connecting, init)).status === 429);
    }
    const lines = indexes.map(
      (index) =>
        `162.158.90.${10 + (index % 3)} - - [12/Jan/2026:07:27:${`${2 * index}`.padStart(2, "0")} +0000] "POST /login HTTP/1.1" 401 12 "-" "python-requests/2.32" "${getForwardedFor(index)}, ${connecting}"\n`,
    );
    const [log, config] = [join(folder, "origin.log"), join(folder, "wrangler.json")];
    writeFileSync(log, lines.join(""));
    writeFileSync(config, JSON.stringify({ vars: { ...vars, RULES: rules } }));
    const options = {
      logs: [log],
      fields: {},
      from: undefined,
      length: undefined,
      quotas: [],
      rule: undefined,
    };
    const { tallies, seen } = await runReplay(findRules(config, undefined), options);
    expect(indexes.map((index) => tallies[0]?.denied.has(index))).toEqual(live);
    expect([seen.clients.size, live.filter(Boolean).length]).toEqual([clients, denied]);
  },
);
