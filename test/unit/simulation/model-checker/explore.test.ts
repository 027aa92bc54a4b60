/** Tests the model checker: against a naive search without optimizations, and on mutants. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { findCounterexample } from "../../../../simulation/model-checker/counterexample.ts";
import type { WorldEvent } from "../../../../simulation/model-checker/events.ts";
import { buildTranscript, countLines, explore } from "../../../../simulation/model-checker/explore.ts";
import { load } from "../../../../simulation/model-checker/load.ts";
import { ModelWorld } from "../../../../simulation/model-checker/model-world.ts";
import { FOUND_IN } from "../../../../simulation/model-checker/mutant-coverage.ts";
import { formatWorldTable, getFingerprint, readRecord } from "../../../../simulation/model-checker/record.ts";
import { open, rewrite } from "../../../../simulation/model-checker/rewrite.ts";
import { listScripts, type Script, type WorldSpec } from "../../../../simulation/model-checker/scripts.ts";
import { ReadableWeakMap, Snapshotter } from "../../../../simulation/model-checker/snapshot.ts";
import { WORLDS } from "../../../../simulation/model-checker/worlds.ts";
import { MODEL_CHECKER_MUTANTS } from "../../mutants/mutants-isolate.ts";
import { OWNER_MUTANTS } from "../../mutants/mutants-owner.ts";

const World = await load();

const [EXACT, INEXACT] = [
  { limit: 1, window: "10s" },
  { limit: 2, window: "10s", exact: false },
];
const tiny = (spec: Partial<WorldSpec>): WorldSpec => ({
  name: "tiny",
  about: "",
  isolates: 2,
  requests: 2,
  pauses: 0,
  faults: {},
  rules: [[EXACT]],
  ...spec,
});

const describeOutcome = ({ requests }: ModelWorld): string =>
  JSON.stringify(
    requests.map(({ at, decision }) => [at, decision?.admitted, decision?.how, decision?.retryAt]),
  );

/** Runs every order from its start in a new world, without restoring, comparing or linking states. */
function* exploreNaively(
  Model: typeof ModelWorld,
  script: Script,
  before: readonly WorldEvent[] = [],
): Generator<[ModelWorld, WorldEvent[]]> {
  const world = new Model(script);
  const order = [...before];
  for (const event of order) {
    world.play(event);
  }
  while (world.violation === undefined) {
    const [first, ...others] = world.events(() => new Snapshotter(world).take(world.scheduler.now).times);
    if (first === undefined) {
      break;
    }
    for (const other of others) {
      yield* exploreNaively(Model, script, [...order, other]);
    }
    world.play(first);
    order.push(first);
  }
  yield [world, order];
}

function exploreAll(
  scripts: readonly Script[],
  Model = World,
): { orders: bigint; steps: number; outcomes: Set<string> } {
  const outcomes = new Set<string>();
  const all = scripts.map((script) =>
    explore(Model, script, { ended: (world) => outcomes.add(describeOutcome(world)) }),
  );
  expect(all.filter(({ isComplete }) => !isComplete)).toEqual([]);
  return {
    orders: all.reduce((sum, { orders }) => sum + orders, 0n),
    steps: all.reduce((sum, { steps }) => sum + steps, 0),
    outcomes,
  };
}

describe("the optimizations of the model checker", () => {
  it.each<[string, Partial<WorldSpec>]>([
    ["two isolates compete for the last unit", {}],
    ["time passes between requests", { isolates: 1, pauses: 1 }],
    ["a message is lost and a party crashes", { requests: 1, faults: { loss: 1, death: 1 } }],
    ["a message is duplicated", { isolates: 1, faults: { copy: 1 } }],
    ["a message is late", { requests: 1, faults: { late: 1 } }],
    ["two rules have separate owners", { requests: 1, rules: [[EXACT, { ...EXACT, limit: 2 }]] }],
    ["announcements arrive first", { slow: true, announcementsFirst: true }],
    [
      "three isolates allow requests locally and one is evicted",
      { isolates: 3, rules: [[INEXACT]], faults: { death: 1 } },
    ],
  ])("find the same orders and outcomes as a naive search if %s", (_, spec) => {
    const scripts = listScripts(tiny(spec));
    const naive = { orders: 0n, outcomes: new Set<string>() };
    for (const script of scripts) {
      for (const [world, order] of exploreNaively(World, script)) {
        naive.orders += 1n;
        naive.outcomes.add(describeOutcome(world));
        // The original modules must behave like the rewritten ones.
        if (naive.orders % 20n === 1n) {
          expect(buildTranscript(ModelWorld, script, order)).toEqual(buildTranscript(World, script, order));
        }
      }
    }
    const { orders, outcomes } = exploreAll(scripts);
    expect({ orders, outcomes }).toEqual(naive);
  });

  it.each<[string, Partial<WorldSpec>]>([
    ["an owner crashes", { rules: [[INEXACT]], isolates: 1, faults: { death: 1 } }],
    [
      "two rules have separate owners",
      { requests: 1, rules: [[EXACT, { ...EXACT, limit: 2 }]], faults: { loss: 1 } },
    ],
  ])("reach the same result in fewer steps by ignoring irrelevant fields if %s", (_, spec) => {
    class Counting extends World {
      override getIgnoredFields(): readonly string[] {
        return [];
      }
    }
    const scripts = listScripts(tiny(spec));
    const { steps, ...result } = exploreAll(scripts);
    const { steps: more, ...expected } = exploreAll(scripts, Counting);
    expect(result).toEqual(expected);
    expect(steps).toBeLessThan(more);
  });

  it("reach the same result in fewer steps by ignoring the order in which two rules' claims arrive", () => {
    class Ordered extends World {
      override getUnorderedMap(): undefined {}
    }
    const rules = ["10s", "20s"].map((window, index) => ({ ...EXACT, name: `r${index}`, limit: 1, window }));
    const scripts = listScripts(tiny({ isolates: 1, requests: 2, pauses: 0, slow: true, rules: [rules] }));
    const { steps, ...result } = exploreAll(scripts);
    const { steps: more, ...expected } = exploreAll(scripts, Ordered);
    expect(result).toEqual(expected);
    expect(steps).toBeLessThan(more);
  });

  it("lose no outcome by treating isolates as interchangeable, and run fewer steps than there are orders", () => {
    const world = tiny({ isolates: 2, requests: 3 });
    const { orders, steps, outcomes } = exploreAll(listScripts(world));
    expect(exploreAll(listScripts(world, false)).outcomes).toEqual(outcomes);
    expect(orders).toBeGreaterThan(2 * steps);
  });
});

describe("a snapshot", () => {
  const createSnapshotter = (code: string): [Snapshotter, { go(): number }] => {
    const heap =
      "{ checks: made.checks ?? {}, isExcluded: () => false, getIgnoredFields: () => ['ignored'], getUnorderedMap: () => undefined, made }";
    const source = rewrite(`${code}; const heap = ${heap}`, "test");
    const all = new Function("$open", "WeakMap", `${source}; return heap;`)(open, ReadableWeakMap);
    return [new Snapshotter(all), all.made];
  };

  it.each([
    ["a private field", "const made = new (class { #n = 0; go() { return ++this.#n; } })()"],
    ["a captured variable", "const made = ((n) => ({ go: () => [0].map(() => ++n)[0] }))(0)"],
    ["a field that is added", "const made = new (class { go() { return (this.n = (this.n ?? 0) + 1); } })()"],
    [
      "a typed array",
      "const made = new (class { n = new Float64Array(999); go() { return ++this.n[998]; } })()",
    ],
  ])("detects and restores a change of %s", (_, code) => {
    const [snapshotter, made] = createSnapshotter(code);
    const before = snapshotter.take(0);
    expect(made.go()).toBe(1);
    expect(snapshotter.take(0).hash).not.toBe(before.hash);
    before.restore();
    expect(snapshotter.take(0).hash).toBe(before.hash);
    expect(made.go()).toBe(1);
  });

  it("restores the objects in an ignored field, but does not hash them", () => {
    const [snapshotter, made] = createSnapshotter(
      "const made = new (class { ignored = { list: [] }; go() { return this.ignored.list.push(5); } })()",
    );
    const before = snapshotter.take(0);
    expect(made.go()).toBe(1);
    expect(snapshotter.take(0)).toMatchObject({ hash: before.hash, times: [] });
    before.restore();
    expect(made.go()).toBe(1);
  });

  it("ignores a checker's weak map entries for unreachable objects", () => {
    const [snapshotter, made] = createSnapshotter(`const made = new (class {
      checks = { seen: new WeakMap() };
      life = {};
      go() { this.checks.seen.set(this.life, 1); this.life = {}; }
    })()`);
    const { hash } = snapshotter.take(0);
    made.go();
    expect(snapshotter.take(0).hash).toBe(hash);
  });

  it.each(["{ at: new Date() }", "{ go() {} }"])("throws on %s, which may hide state", (code) => {
    expect(() => createSnapshotter(`const made = ${code}`)[0].take(0)).toThrow("a snapshot cannot read");
  });
});

it("a mutant changes a world's fingerprint, and is reported with the shortest counterexample", async () => {
  const MutantWorld = await load(
    OWNER_MUTANTS.find(({ name }) => name === "an owner grants one more than the limit")?.edits,
  );
  const world = tiny({});
  expect(getFingerprint(MutantWorld, world)).not.toBe(getFingerprint(World, world));
  expect(getFingerprint(World, world)).toBe(getFingerprint(World, world));
  const lengths = listScripts(world).flatMap((script) =>
    [...exploreNaively(MutantWorld, script)].flatMap(([{ violation }, order]) =>
      violation === undefined ? [] : countLines(order),
    ),
  );
  const transcript = findCounterexample(MutantWorld, [world])?.transcript;
  expect(transcript).toHaveLength(Math.min(...lengths) + 1);
  expect(transcript).toEqual([
    "  0.000  A gets request 1; requests #1 (spent 0, wants 1)",
    "  0.000  A → owner: lease request arrives; replies to A #1 (up to 1)",
    "  0.000  B gets request 2; requests #1 (spent 0, wants 1)",
    "  0.000  B → owner: lease request arrives; replies to B #1 (up to 1)",
    "grants-within-limit: the owner of ip=a under rule-1 made a grant, although usage and leases total 2 of 1",
  ]);
});

it.each(MODEL_CHECKER_MUTANTS)(
  "finds a mutant that the simulator misses: $name",
  async ({ name, edits, caughtBy }) => {
    const worlds = WORLDS.filter((world) => FOUND_IN[world.name]?.includes(name));
    expect(findCounterexample(World, worlds)).toBeUndefined();
    const violation = findCounterexample(await load(edits), worlds)?.transcript.at(-1);
    expect(caughtBy).toContain(violation?.split(":")[0]);
  },
);

it("the manual lists all worlds with their recorded numbers of orders", () => {
  expect(Object.keys(readRecord())).toEqual(WORLDS.map(({ name }) => name));
  expect(readFileSync("docs/contributing/model-checking.md", "utf8")).toContain(
    formatWorldTable(WORLDS, readRecord()),
  );
});

describe("npm run search", () => {
  const run = (line: string): Promise<[code: unknown, output: string]> =>
    new Promise((resolve) => {
      execFile(
        process.execPath,
        ["simulation/model-checker/main.ts", ...line.split(" ")],
        (error, stdout, stderr) => resolve([error?.code ?? 0, stdout + stderr]),
      );
    });

  it("does not fail when time runs out, and lists the incomplete worlds", async () => {
    expect(await run("--world local-faults --seconds 1")).toEqual([
      0,
      expect.stringMatching(/Not completed: local-faults\n0 of 1 world completed/),
    ]);
  });

  it("lists the valid worlds after an unknown name", async () => {
    expect(await run("--world big")).toEqual([
      1,
      expect.stringContaining('--world "big": expected one of return, retry, '),
    ]);
  });
});
