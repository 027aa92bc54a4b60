/** What `npm run replay` refuses, and in which words. What it shares with the published replay is tested there. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { command } from "../../../loadtest/replay/command.ts";
import { scaledRules } from "../../../loadtest/replay/rules.ts";
import { parseRules } from "../../../shared/rules/rule.ts";

const folder = await mkdtemp(join(tmpdir(), "onecount-replay-"));
afterAll(() => rm(folder, { recursive: true }));
const file = async (name: string, text: string): Promise<string> => {
  await writeFile(join(folder, name), text);
  return join(folder, name);
};
const LOG = await file("log", '203.0.113.9 - - [12/Jan/2026:07:27:01 +0000] "GET / HTTP/1.1" 200 1\n');
const QUICK = await file(
  "quick.toml",
  '[[vars.RULES]]\nname = "slow"\nlimit = 5\nwindow = "1h"\n[[vars.RULES]]\nname = "quick"\nlimit = 5\nwindow = "5s"\n',
);

/** The line that the command ends with. */
const refusalOf = (...args: string[]): Promise<string> =>
  command(new AbortController().signal, args).then(
    () => "",
    (error: Error) => error.message,
  );

const WHOLES = "whole numbers from 1 to";

describe("npm run replay refuses, with one line,", () => {
  it.each([
    ["", "which log? npm run replay -- LOG (see --help)"],
    ["LOG --sped 2", "unknown option '--sped' (see --help)"],
    ["LOG --speed 0.5", '--speed "0.5": a number from 1 to 1000 is allowed'],
    ["LOG --spread 0", '--spread "0": a whole number from 1 to 1000 is allowed'],
    ["LOG --seed x", '--seed "x": a whole number from 0 to 4294967295 is allowed'],
    ["LOG --cluster 8787", '--cluster "8787": a URL such as http://127.0.0.1:8787 is allowed'],
    [
      "LOG --cluster http://cluster.invalid --pops LHR",
      "--pops names the POPs of a cluster that is started here: leave out --cluster or --pops",
    ],
    [
      "LOG --cluster http://cluster.invalid --speed 2",
      "--speed needs a cluster of its own, whose windows and distances it can divide: leave out --cluster",
    ],
    ["LOG --virtual --speed 2", "--virtual does not wait for time to pass: leave out --virtual or --speed"],
    [
      "LOG --virtual --cluster http://cluster.invalid",
      "--virtual simulates its POPs and needs no cluster: leave out --virtual or --cluster",
    ],
    [
      "LOG --thresholds 1,2",
      "--thresholds compares many runs, which only virtual time makes short: add --virtual",
    ],
    [
      "LOG --virtual --spreads 1,2",
      "--spreads belongs to the table of --thresholds: add that, or use --spread for one run",
    ],
    [
      "LOG --virtual --thresholds 1 --spreads 1,2 --spread 2",
      "--spread is one of --spreads: leave out one of the two",
    ],
    [
      "LOG --virtual --thresholds 1,,2",
      `--thresholds "1,,2": up to 32 ${WHOLES} 1000000000, or auto, with commas between them are allowed`,
    ],
    [
      "LOG --virtual --thresholds 1 --spreads 0,1",
      `--spreads "0,1": up to 32 ${WHOLES} 1000 with commas between them are allowed`,
    ],
    [
      "LOG --virtual --thresholds 1 --spreads 1,5",
      "--spread 5: a client can use at most the 4 POPs that there are (LHR CDG CHI TYO)",
    ],
    [
      "LOG --spread 3 --pops LHR,TYO",
      "--spread 3: a client can use at most the 2 POPs that there are (LHR TYO)",
    ],
    ["LOG --virtual --pops 99", "--pops 99: a whole number from 1 to 73 is allowed, the list has 73 places"],
    ["LOG --virtual --pops LHR,LON", "POPs LHR and LON are one city, London"],
    [
      "LOG --from 12/Jan/2026:08:00:00 --for 5m",
      "no request lies in that time: the log holds 2026-01-12T07:27:01Z to 2026-01-12T07:27:01Z",
    ],
    [
      "LOG --rules QUICK --speed 8",
      "--speed 8 would cut the window of rule quick, 5s, to 625ms; the least is 1s, so at most --speed 5",
    ],
  ])("%s", async (words, line) => {
    const rules = ["--rules", QUICK];
    const args = words.split(" ").flatMap((word) => ({ "": [], LOG: [LOG], QUICK: [QUICK] })[word] ?? [word]);
    const own = words.includes("--virtual") ? [...args, ...rules] : args;
    expect(await refusalOf(...own)).toBe(line);
  });

  it("a cluster that hangs up, or is none", async () => {
    const server = createServer((request, response) =>
      answers ? response.end("{}") : request.socket.destroy(),
    );
    let answers = true;
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    try {
      expect(await refusalOf(LOG, "--cluster", url)).toBe(
        `there is no cluster at ${url}: /api/state names no POPs`,
      );
      answers = false;
      expect(await refusalOf(LOG, "--cluster", url)).toBe(`there is no cluster at ${url}: other side closed`);
    } finally {
      server.close().closeAllConnections();
    }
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
