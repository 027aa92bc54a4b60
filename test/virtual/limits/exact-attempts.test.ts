/** `limiter.attempt` is exact under a limit of any size, unless the rule sets its own accuracy. */

import { describe, expect, it } from "vitest";
import { isPlainRun } from "../../length.ts";
import { createLogin, SETUPS } from "../support/attempts.ts";
import { deploy, SECOND } from "../support/deployment.ts";

const FAILURES = { match: false, window: "1h", count: "failures" } as const;
const ISOLATES = 20;

describe.each(SETUPS)("%s", (setup) => {
  async function start(account: object, fields = {}) {
    const rules = { account: { ...FAILURES, limit: 20, ...fields } };
    const site = await deploy({ rules, worker: (scope) => createLogin(setup, scope) });
    const isolates = site.startIsolates(ISOLATES);
    const logIn = (index: number, key: unknown, password: string) =>
      isolates[index % ISOLATES]?.run((worker) => worker.logIn({ account: key }, password));
    await Promise.all(isolates.map((_, index) => logIn(index, `visitor${index}`, "right")));

    /** Sends parallel attempts for one account, and returns how many had their password checked. */
    async function countChecked(length: number, password: string): Promise<number> {
      const attempts = Array.from({ length }, (_, index) => logIn(index, account, password));
      return (await Promise.all(attempts)).filter((outcome) => outcome === "in" || outcome === "wrong")
        .length;
    }
    return { site, isolates, countChecked };
  }

  it.each(isPlainRun ? [11] : [11, 20, 50])(
    "a limit of %i allows no further parallel guesses",
    async (limit) => {
      const { countChecked } = await start({ key: "ann" }, { limit });
      expect(await countChecked(150, "wrong")).toBe(limit);
    },
  );

  it.skipIf(isPlainRun).each<[string, object, object]>([
    ["a plan", { plan: "pro" }, { limits: { pro: 30 } }],
    ["the call", { limit: 30 }, {}],
    ["a token bucket", {}, { limit: 30, algorithm: "token-bucket" }],
    ["a rule without count", {}, { limit: 30, count: undefined }],
  ])("the limit of %s is exact too", async (_, options, fields) => {
    const { countChecked } = await start({ key: "ann", ...options }, fields);
    expect(await countChecked(150, "wrong")).toBe(30);
  });

  it("one guess in each isolate cannot exceed the limit", async () => {
    const { countChecked } = await start({ key: "ann" }, { limit: 11 });
    expect(await countChecked(ISOLATES, "wrong")).toBe(11);
  });

  it("serves all parallel right passwords, and leaves the whole quota", async () => {
    const { countChecked } = await start({ key: "ann" });
    expect(await countChecked(40, "right")).toBe(40);
    expect(await countChecked(20, "wrong")).toBe(20);
  });

  it.each([{ exact: false }, { threshold: 4 }])(
    "a rule with %j keeps its local allowance",
    async (fields) => {
      const { countChecked } = await start({ key: "ann" }, fields);
      expect(await countChecked(150, "wrong")).toBeGreaterThan(20);
    },
  );

  it("limit still decides locally under the rule of an attempt", async () => {
    const { site, isolates, countChecked } = await start({ key: "ann" }, { count: undefined });
    await countChecked(1, "wrong");
    await site.advance(SECOND);
    expect(await isolates[0]?.limiter.limit("account", "bob")).toMatchObject({ source: "local" });
  });
});
