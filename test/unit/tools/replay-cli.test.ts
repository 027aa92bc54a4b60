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
    ["LOG --speed 0.5", '--speed "0.5": a number from 1 to 1000 is allowed'],
    ["LOG --spread 0", '--spread "0": a whole number from 1 to 1000 is allowed'],
    ["LOG --seed x", '--seed "x": a whole number from 0 to 4294967295 is allowed'],
    ["LOG --cluster 8787", '--cluster "8787": a URL such as http://127.0.0.1:8787 is allowed'],
    ["LOG --cluster http://cluster.invalid --pops LHR", "leave out --cluster or --pops"],
    ["LOG --cluster http://cluster.invalid --speed 2", "--speed needs a cluster of its own"],
    ["LOG --virtual --speed 2", "leave out --virtual or --speed"],
    ["LOG --virtual --cluster http://cluster.invalid", "leave out --virtual or --cluster"],
    ["LOG --thresholds 1,2", "add --virtual"],
    ["LOG --virtual --spreads 1,2", "--spreads belongs to the table of --thresholds"],
    ["LOG --virtual --thresholds 1 --spreads 1,2 --spread 2", "--spread is one of --spreads"],
    ["LOG --virtual --thresholds 1,,2", '"1,,2": up to 32 whole numbers from 1 to 1000000000, or auto,'],
    ["LOG --virtual --thresholds 1 --spreads 0,1", '"0,1": up to 32 whole numbers from 1 to 1000 with'],
    ["LOG --virtual --thresholds 1 --spreads 1,5", "--spread 5: a client can use at most the 4 POPs"],
    ["LOG --spread 3 --pops LHR,TYO", "at most the 2 POPs that there are (LHR TYO)"],
    ["LOG --virtual --pops LHR,LON", "POPs LHR and LON are one city, London"],
    ["LOG --rules QUICK --speed 8", "rule quick, 5s, to 625ms; the least is 1s, so at most --speed 5"],
  ])("%s", async (words, line) => {
    const args = words.split(" ").flatMap((word) => ({ "": [], LOG: [LOG], QUICK: [QUICK] })[word] ?? [word]);
    expect(await refusalOf(...args)).toContain(line);
  });

  it.each<[string, RequestListener]>([
    ["/api/state names no POPs", (_, response) => response.end("{}")],
    ["other side closed", (request) => request.socket.destroy()],
  ])("a server that is no cluster: %s", async (why, listener) => {
    const url = await serve(listener);
    expect(await refusalOf(LOG, "--cluster", url)).toBe(`there is no cluster at ${url}: ${why}`);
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
