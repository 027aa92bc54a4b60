import type { RequestListener } from "node:http";
import { describe, expect, it } from "vitest";
import { command } from "../../../loadtest/replay/command.ts";
import { scaledRules } from "../../../loadtest/replay/rules.ts";
import { parseRules } from "../../../shared/rules/rule.ts";
import { scratch } from "../project.ts";
import { serve } from "../server.ts";

const { file } = scratch();
const LOG = file("log", '203.0.113.9 - - [12/Jan/2026:07:27:01 +0000] "GET / HTTP/1.1" 200 1\n');
const QUICK = file("quick.json", [
  { name: "slow", limit: 5, window: "1h" },
  { name: "quick", limit: 5, window: "5s" },
]);

/** The line that the command ends with. */
const refusalOf = (...args: string[]): Promise<string> =>
  command(new AbortController().signal, args).then(
    () => "",
    (error: Error) => error.message,
  );

describe("npm run replay refuses", () => {
  it.each([
    ["", "no log file given. Usage: npm run replay -- LOG (see --help)"],
    ["LOG --speed 0.5", '--speed: expected a number from 1 to 1000, got "0.5"'],
    ["LOG --spread 0", '--spread: expected a whole number from 1 to 1000, got "0"'],
    ["LOG --seed x", '--seed: expected a whole number from 0 to 4294967295, got "x"'],
    ["LOG --cluster 8787", '--cluster: expected a URL such as http://127.0.0.1:8787, got "8787"'],
    ["LOG --cluster http://cluster.invalid --pops LHR", "--pops cannot be used with --cluster"],
    ["LOG --cluster http://cluster.invalid --speed 2", "--speed cannot be used with --cluster"],
    ["LOG --virtual --speed 2", "--speed cannot be used with --virtual"],
    ["LOG --virtual --cluster http://cluster.invalid", "--cluster cannot be used with --virtual"],
    ["LOG --thresholds 1,2", "--thresholds requires --virtual"],
    ["LOG --virtual --spreads 1,2", "--spreads requires --thresholds"],
    ["LOG --virtual --thresholds 1 --spreads 1,2 --spread 2", "--spread cannot be used with --spreads"],
    [
      "LOG --virtual --thresholds 1,,2",
      'up to 32 whole numbers from 1 to 10000000000000 or "auto", got "1,,2"',
    ],
    ["LOG --virtual --thresholds 1 --spreads 0,1", 'up to 32 whole numbers from 1 to 1000, got "0,1"'],
    ["LOG --virtual --thresholds 1 --spreads 1,5", "--spread 5: the cluster has only 4 POPs"],
    ["LOG --spread 3 --pops LHR,TYO", "only 2 POPs (LHR TYO)"],
    ["LOG --virtual --pops LHR,LON", "POPs LHR and LON are one city, London"],
    [
      "LOG --rules QUICK --speed 8",
      "rule quick from 5s to 625ms. The minimum is 1s, so use at most --speed 5",
    ],
  ])("%s", async (words, line) => {
    const args = words.split(" ").flatMap((word) => ({ "": [], LOG: [LOG], QUICK: [QUICK] })[word] ?? [word]);
    expect(await refusalOf(...args)).toContain(line);
  });

  it.each<[string, RequestListener]>([
    ["/api/state lists no POPs", (_, response) => response.end("{}")],
    ["other side closed", (request) => request.socket.destroy()],
  ])("a server that is no cluster: %s", async (why, listener) => {
    const url = await serve(listener);
    expect(await refusalOf(LOG, "--cluster", url)).toBe(`no cluster found at ${url}: ${why}`);
  });
});

it("rules at a speed have windows and explicit deadlines divided by it, and all else as written", () => {
  const tables = [
    { name: "login", limit: 20, window: "1m", deadline: "400ms", match: { path: "/login" } },
    { name: "site", limit: 300, window: "10s" },
  ];
  const written = parseRules(tables).rules;
  const at = (speed: number) => parseRules(scaledRules(tables, written, speed)).rules;
  for (const [index, { version: _version, window, deadline, ...rest }] of written.entries()) {
    const divided = { window: window / 8, deadline: deadline === "auto" ? deadline : deadline / 8 };
    expect(at(8)[index]).toMatchObject({ ...rest, ...divided });
  }
  expect(at(7).map(({ window }) => window)).toEqual([8_571, 1_429]);
});
