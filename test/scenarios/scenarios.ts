/**
 * The demo, and a scenario for every row of the failure table. Each has steps and a transcript, which must be the
 * same with every driver. No scenario depends on timing.
 */
import type { Row } from "../../simulation/simulator/faults.ts";
import type { ScenarioRunner } from "./runner.ts";

export interface Scenario {
  readonly name: string;
  /** The row of the failure table. */
  readonly row: Row | "demo";
  /** The fields of the rule as in a wrangler.toml, without its name and path. */
  readonly rule?: Readonly<Record<string, unknown>>;
  /** If present, the rules are invalid. `failClosed` is the value of FAIL_CLOSED_ON_BAD_CONFIG. */
  readonly invalidRules?: { readonly failClosed: boolean };
  /** The scenario waits until its owner is evicted, which takes a while in workerd. */
  readonly waitsForEviction?: true;
  run(runner: ScenarioRunner): Promise<void>;
  readonly transcript: readonly string[];
}

/** No window ends during a scenario, and no machine is too slow for this deadline. */
export const RULE = {
  limit: 10,
  threshold: 4,
  lease: 0,
  grace: 0,
  window: "30d",
  algorithm: "fixed-window",
  deadline: "10s",
};
/** For unreachable owners, where each request waits for the whole deadline. */
const SHORT_DEADLINE = { deadline: "200ms" };

/** The first scenario is the demo. */
export const SCENARIOS: readonly Scenario[] = [
  {
    name: "POPs count locally until one claims the client, and then the owner enforces the limit",
    row: "demo",
    async run(runner) {
      await runner.send("LHR", 3);
      await runner.send("CDG", 2);
      await runner.recordOwnerPresence();
      await runner.send("LHR");
      await runner.waitForCount(6);
      for (const pop of ["CHI", "TYO"] as const) {
        await runner.waitForClaim(pop);
      }
      for (const pop of ["TYO", "LHR", "CDG", "CHI"] as const) {
        await runner.send(pop);
      }
      for (const pop of ["LHR", "CDG", "CHI", "TYO"] as const) {
        await runner.sendUntil(pop, "429 blocked");
      }
      await runner.waitForCount(10);
    },
    transcript: [
      "LHR: 3 × 200 credit",
      "CDG: 2 × 200 credit",
      "no owner",
      "LHR: 200 owner",
      "owner: count 6, epoch 1, claimed by LHR",
      "CHI has received the claim",
      "TYO has received the claim",
      "TYO: 200 owner",
      "LHR: 200 owner",
      "CDG: 200 owner",
      "CHI: 200 owner",
      "LHR, eventually: 429 blocked",
      "CDG, eventually: 429 blocked",
      "CHI, eventually: 429 blocked",
      "TYO, eventually: 429 blocked",
      "owner: count 10, epoch 1, claimed by LHR",
    ],
  },
  {
    name: "after a lost reply, the lease request is retried and counted once",
    row: "retry",
    async run(runner) {
      await runner.send("LHR", 3);
      await runner.fault({ next: "lost", link: ["LHR", "owner"] });
      await runner.send("LHR");
      await runner.waitForCount(4);
    },
    transcript: [
      "LHR: 3 × 200 credit",
      "fault: lost LHR owner",
      "LHR: 200 owner",
      "owner: count 4, epoch 1, claimed by LHR",
    ],
  },
  {
    name: "after the owner is reset during a lease request, the retry is counted once, in the next epoch",
    row: "retry",
    async run(runner) {
      await runner.send("LHR", 4);
      await runner.fault({ next: "reset", link: ["LHR", "owner"] });
      await runner.send("LHR");
      await runner.waitForCount(5);
    },
    transcript: [
      "LHR: 3 × 200 credit, 200 owner",
      "fault: reset LHR owner",
      "LHR: 200 owner",
      "owner: count 5, epoch 2, claimed by LHR",
    ],
  },
  {
    name: "a call to an overloaded owner is not retried immediately, and later requests reach it",
    row: "overloaded",
    rule: { on_failure: "closed" },
    async run(runner) {
      await runner.send("LHR", 3);
      // The fault affects only one call, so an immediate retry would succeed.
      await runner.fault({ next: "overloaded", link: ["LHR", "owner"] });
      await runner.send("LHR");
      await runner.sendUntil("LHR", "200 owner");
      await runner.waitForCount(4);
    },
    transcript: [
      "LHR: 3 × 200 credit",
      "fault: overloaded LHR owner",
      "LHR: 503 degraded",
      "LHR, eventually: 200 owner",
      "owner: count 4, epoch 1, claimed by LHR",
    ],
  },
  {
    name: "with an unreachable owner and on_failure = local, the isolate enforces the limit and reports its usage later",
    row: "local",
    rule: { ...SHORT_DEADLINE, on_failure: "local" },
    async run(runner) {
      await runner.fault({ cut: ["LHR", "owner"] });
      await runner.send("LHR", 12);
      await runner.heal();
      await runner.waitForCount(10);
      await runner.sendUntil("LHR", "429 blocked");
    },
    transcript: [
      "fault: LHR owner",
      "LHR: 3 × 200 credit, 7 × 200 degraded, 2 × 429 degraded",
      "healed",
      "owner: count 10, epoch 1, claimed by LHR",
      "LHR, eventually: 429 blocked",
    ],
  },
  {
    name: "with an unreachable owner and on_failure = open, the isolate exceeds the limit and reports its usage later",
    row: "open",
    rule: { ...SHORT_DEADLINE, on_failure: "open" },
    async run(runner) {
      await runner.fault({ cut: ["LHR", "owner"] });
      await runner.send("LHR", 3);
      await runner.burst("LHR", 12);
      await runner.heal();
      await runner.waitForCount(15);
      await runner.sendUntil("LHR", "429 blocked");
    },
    transcript: [
      "fault: LHR owner",
      "LHR: 3 × 200 credit",
      "LHR in parallel: 12 × 200 degraded",
      "healed",
      "owner: count 15, epoch 1, claimed by LHR",
      "LHR, eventually: 429 blocked",
    ],
  },
  {
    name: "with an unreachable owner and on_failure = closed, requests are rejected and not counted",
    row: "closed",
    rule: { ...SHORT_DEADLINE, on_failure: "closed" },
    async run(runner) {
      await runner.fault({ cut: ["LHR", "owner"] });
      await runner.send("LHR", 5);
      await runner.heal();
      await runner.sendUntil("LHR", "200 owner");
      await runner.waitForCount(4);
    },
    transcript: [
      "fault: LHR owner",
      "LHR: 3 × 200 credit, 2 × 503 degraded",
      "healed",
      "LHR, eventually: 200 owner",
      "owner: count 4, epoch 1, claimed by LHR",
    ],
  },
  {
    name: "with an unreachable hub, decisions continue and missed announcements arrive later",
    row: "hub",
    async run(runner) {
      await runner.fault({ cut: ["TYO", "hub"] });
      await runner.send("LHR", 4);
      await runner.waitForClaim("CDG");
      await runner.send("TYO");
      await runner.heal();
      await runner.waitForClaim("TYO");
      await runner.waitForCount(5);
      await runner.send("TYO", 5);
      await runner.sendUntil("TYO", "429 blocked");
      await runner.waitForCount(10);
    },
    transcript: [
      "fault: TYO hub",
      "LHR: 3 × 200 credit, 200 owner",
      "CDG has received the claim",
      "TYO: 200 credit",
      "healed",
      "TYO has received the claim",
      "owner: count 5, epoch 1, claimed by LHR",
      "TYO: 5 × 200 owner",
      "TYO, eventually: 429 blocked",
      "owner: count 10, epoch 1, claimed by LHR",
    ],
  },
  {
    name: "an owner that crashes keeps its grants and its block",
    row: "owner",
    async run(runner) {
      await runner.send("LHR", 4);
      for (const pop of ["CDG", "TYO"] as const) {
        await runner.waitForClaim(pop);
      }
      await runner.fault({ owner: "killed" });
      await runner.send("LHR", 6);
      await runner.waitForCount(10);
      await runner.sendUntil("TYO", "429 blocked");
      await runner.fault({ owner: "killed" });
      await runner.send("TYO", 2);
      await runner.sendUntil("CDG", "429 blocked");
      await runner.waitForCount(10);
    },
    transcript: [
      "LHR: 3 × 200 credit, 200 owner",
      "CDG has received the claim",
      "TYO has received the claim",
      "fault: killed",
      "LHR: 6 × 200 owner",
      "owner: count 10, epoch 2, claimed by LHR",
      "TYO, eventually: 429 blocked",
      "fault: killed",
      "TYO: 2 × 429 blocked",
      "CDG, eventually: 429 blocked",
      "owner: count 10, epoch 3, claimed by LHR",
    ],
  },
  {
    name: "an evicted owner restores its counter from storage",
    waitsForEviction: true,
    row: "owner",
    async run(runner) {
      await runner.send("LHR", 4);
      await runner.fault({ owner: "evicted" });
      await runner.send("LHR");
      await runner.waitForCount(5);
    },
    transcript: [
      "LHR: 3 × 200 credit, 200 owner",
      "fault: evicted",
      "LHR: 200 owner",
      "owner: count 5, epoch 2, claimed by LHR",
    ],
  },
  {
    name: "a stale duplicate of the owner cannot write, so only the current instance replies",
    row: "stale",
    async run(runner) {
      await runner.send("LHR", 4);
      await runner.fault({ owner: "duplicated" });
      await runner.send("LHR");
      await runner.waitForCount(5);
    },
    transcript: [
      "LHR: 3 × 200 credit, 200 owner",
      "fault: duplicated",
      "LHR: 200 owner",
      "owner: count 5, epoch 2, claimed by LHR",
    ],
  },
  {
    name: "with invalid rules, requests pass without a limit",
    row: "rules",
    invalidRules: { failClosed: false },
    run: (runner) => runner.send("LHR", 12),
    transcript: ["LHR: 12 × 200 unlimited"],
  },
  {
    name: "with invalid rules and FAIL_CLOSED_ON_BAD_CONFIG, requests are rejected",
    row: "rules",
    invalidRules: { failClosed: true },
    run: (runner) => runner.send("LHR", 2),
    transcript: ["LHR: 2 × 503 none"],
  },
  {
    name: "a clock skew of less than a second changes no decision",
    row: "skew",
    async run(runner) {
      await runner.fault({ skewMs: 900, pop: "TYO" });
      await runner.fault({ skewMs: -900, pop: "CDG" });
      await runner.send("TYO", 4);
      await runner.waitForClaim("CDG");
      await runner.waitForClaim("LHR");
      await runner.send("CDG", 3);
      await runner.send("LHR", 3);
      for (const pop of ["LHR", "CDG", "TYO"] as const) {
        await runner.sendUntil(pop, "429 blocked");
      }
      await runner.waitForCount(10);
    },
    transcript: [
      "fault: 900 TYO",
      "fault: -900 CDG",
      "TYO: 3 × 200 credit, 200 owner",
      "CDG has received the claim",
      "LHR has received the claim",
      "CDG: 3 × 200 owner",
      "LHR: 3 × 200 owner",
      "LHR, eventually: 429 blocked",
      "CDG, eventually: 429 blocked",
      "TYO, eventually: 429 blocked",
      "owner: count 10, epoch 1, claimed by TYO",
    ],
  },
];
