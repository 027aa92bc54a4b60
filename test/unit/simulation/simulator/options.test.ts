/** The options that the simulator's command line accepts and rejects. */
import { execFileSync } from "node:child_process";
import { describe, expect, test } from "vitest";
import { readOptions } from "../../../../simulation/simulator/options.ts";
import { builtInPlaces, choosePops } from "../../../../simulation/simulator/places.ts";
import { createTempFolder } from "../../temp-project.ts";

const [LIS, MRS] = [
  { city: "Lisbon", cca2: "PT", region: "Europe", lat: 38.8, lon: -9.1 },
  { city: "Marseille", cca2: "FR", region: "Europe", lat: 43.3, lon: 5.37 },
];
const FILE = createTempFolder().file("planet.json", { LIS, MRS });

/** Splits a command line at spaces. No argument in these tests contains one. */
const parseLine = (line: string) => readOptions(line === "" ? [] : line.split(" "));

test.each([
  ["--seed 1 --seeds 2", "--seed and --seeds: choose either one trial or many"],
  ["--seed 1 --from 2", "--seed and --from: --from is for many trials"],
  ["--seed 1 --transcript --json", "--transcript and --json: a transcript is text"],
  ["--transcript", "--transcript shows one trial: choose it with --seed N"],
  ["--requests 9 --seeds 2", "--requests and --seeds: a planet run has one seed, --seed N"],
  ["--isolates 2 --seed 1 --transcript", "--isolates and --transcript: only a trial has a transcript"],
  ["--minutes 5 --faults none", "--minutes and --faults: a planet run has no faults"],
  [`--planet ${FILE} --faults all`, "a planet run has no faults; for trials add --seeds N"],
  ["--seeds 0", '--seeds: expected a whole number from 1 to 10000000, got "0"'],
  ["--faults fire", '--faults "fire": expected all, none, or some of '],
  ["--clients 4", '--clients: expected a whole number from 5 to 1000000, got "4"'],
  [
    "--minutes 5 --pops 99",
    "--pops 99: expected a whole number from 1 to 73, the number of places in the list",
  ],
  ["--planet none.json", "cannot read none.json: there is no such file"],
  ["--limits all", '--limits "all": expected only, billing, credits, periods or none'],
  ["--core today", '--core "today": expected credit, which has no effect'],
])("simulate rejects the options %s", (line, message) => {
  expect(() => parseLine(line)).toThrow(message);
});

describe("simulate", () => {
  test.each([
    ["", { kind: "trials", from: 1, seeds: 100, more: "" }],
    ["--pops 3", { kind: "trials", seeds: 100, pops: 3, more: " --pops 3" }],
    ["--core credit", { kind: "trials", from: 1, seeds: 100, more: "" }],
    ["--seeds 5", { kind: "trials", limits: "drawn", more: "" }],
    ["--limits none", { kind: "trials", limits: "none", more: " --limits none" }],
    ["--seed 7 --transcript", { kind: "transcript", limits: "none" }],
    ["--seed 7 --transcript --limits only", { kind: "transcript", limits: "only" }],
    ["--faults broken,loss", { kind: "trials", faults: ["loss", "broken"] }],
    ["--seed 7", { kind: "trials", from: 7, seeds: 1 }],
    ["--seed 7 --transcript --faults none", { kind: "transcript", seed: 7, faults: [] }],
    [`--seeds 3 --planet ${FILE}`, { kind: "trials", seeds: 3, places: [{ code: "LIS" }, { code: "MRS" }] }],
    [`--from 3 --planet ${FILE} --faults none`, { kind: "trials", from: 3, faults: [] }],
    [`--seed 3 --transcript --planet ${FILE}`, { kind: "transcript", seed: 3, places: [{}, {}] }],
  ])("runs trials for the options %j", (line, invocation) => {
    expect(parseLine(line)).toMatchObject(invocation);
  });

  const defaults = {
    kind: "planet",
    json: false,
    requests: 10_000_000,
    clients: 100_000,
    isolatesPerPlace: 4,
    durationMs: 21_600_000,
    seed: 1,
  };
  test.each([
    ["--requests 1", { ...defaults, requests: 1, places: builtInPlaces() }],
    ["--clients 5 --seed 0", { ...defaults, clients: 5, seed: 0, places: builtInPlaces() }],
    ["--isolates 8 --json", { ...defaults, isolatesPerPlace: 8, json: true, places: builtInPlaces() }],
    ["--minutes 1440 --pops 9", { ...defaults, durationMs: 86_400_000, places: builtInPlaces(9) }],
  ])("starts a planet run for the options %j", (line, invocation) => {
    expect(parseLine(line)).toEqual(invocation);
  });

  test("starts a planet run for --planet alone, and for --planet with --seed and a planet option", () => {
    const alone = parseLine(`--planet ${FILE}`);
    expect(alone).toMatchObject({ ...defaults, places: [{ code: "LIS" }, { code: "MRS" }] });
    if (alone.kind !== "planet") {
      throw new Error("no planet");
    }
    expect(parseLine(`--planet ${FILE} --pops 1`)).toEqual({ ...alone, places: choosePops(alone.places, 1) });
    expect(parseLine(`--planet ${FILE} --seed 4 --minutes 1`)).toEqual({
      ...alone,
      seed: 4,
      durationMs: 60_000,
    });
  });

  test("completes a small planet run and prints one JSON document", () => {
    const line =
      "simulation/simulator/main.ts --requests 500 --clients 20 --isolates 1 --minutes 1 --pops 3 --json";
    const stdout = execFileSync(process.execPath, line.split(" "), { encoding: "utf8" });
    expect(JSON.parse(stdout)).toMatchObject({ places: 3, requests: 500, bound: { violated: 0 } });
  });
});
