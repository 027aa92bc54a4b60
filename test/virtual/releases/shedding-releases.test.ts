/** Claims and load shedding between version 0.12.0 and the current code. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";
import { countAllowedElsewhere, flood, SMALL_HUBS, useUp } from "../support/flood.ts";
import { countReported, deployRule, getStatuses } from "../support/single-rule.ts";

const NEW = { source: undefined, constants: SMALL_HUBS };
const OLD = { source: PREVIOUS, constants: SMALL_HUBS };
const RULE = { limit: 20, window: "1m" };

describe.skipIf(PREVIOUS === undefined)("with version 0.12.0", () => {
  it.each(["redeployWorkers", "redeployObjects"] as const)(
    "%s: the reports of many isolates add up",
    async (method) => {
      const { site, isolate } = await deployRule(RULE, NEW);
      await site[method](OLD);
      const isolates = [isolate, ...Array.from({ length: 23 }, () => site.startIsolate())];
      for (const [index, { fetch }] of isolates.entries()) {
        await fetch("/", { ip: `192.0.2.${index}` });
      }
      await site.advance(30 * SECOND);
      expect(await countReported(isolate)).toBe(isolates.length);
      expect(site.lines.filter(({ level }) => level === "error")).toEqual([]);
    },
  );

  it.each(["redeployWorkers", "redeployObjects"] as const)(
    "%s: a client keeps to its limit in a flood",
    async (method) => {
      const { site } = await deployRule(RULE, NEW);
      await site[method](OLD);
      await flood(site);
      await useUp(site.startIsolate());
      await site.advance(20 * SECOND);
      expect(await countAllowedElsewhere(site)).toBe(0);
      expect(site.lines.filter(({ level }) => level === "error")).toEqual([]);
    },
  );

  it("the first sample of one of its isolates makes an owner announce a withheld claim", async () => {
    const { site, isolate } = await deployRule(RULE, NEW);
    await flood(site);
    await useUp(isolate);
    await site.redeployWorkers(OLD);
    await countAllowedElsewhere(site);
    expect(await countAllowedElsewhere(site)).toBe(0);
  });

  describe.each([
    ["an upgrade", OLD, NEW],
    ["a rollback", NEW, OLD],
  ])("%s, and the way back", (_, first, second) => {
    it.each([
      ["a claim", { window: "1h" }],
      ["an automatic ban", { block_for: "1h" }],
    ])("keep %s", async (_, rule) => {
      const { site, isolate } = await deployRule({ ...RULE, ...rule }, first);
      await useUp(isolate);
      for (const [index, version] of [second, first].entries()) {
        await site.advance(5 * MINUTE);
        await site.redeploy(version);
        expect(await getStatuses(site.startIsolate("NRT"), 1)).toEqual([429]);
        // Another claim makes this version write the hubs' rows.
        await site.startIsolate().limiter.limit("api", `10.0.0.${index}`, { cost: 20 });
      }
    });
  });
});
