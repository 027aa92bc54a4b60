/** Commands of operators under rules whose plans have their own windows. */
import { expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const free = { limit: 3, window: "day" } as const;
const { at, advance } = deployForEachTest({
  rules: {
    monthly: { match: false, limit: 20, window: "month", limits: { free, pro: 1_000, max: "unlimited" } },
    daily: { match: false, limit: 20, window: "day", limits: { pro: { limit: 1_000, window: "month" } } },
  },
});
const { api, cli, code } = at("LHR");

async function change(rule: string, fields: object) {
  const { body } = await api(`rules/${rule}`, { seconds: 3_600, confirm: true, ...fields });
  await advance(2 * SECOND);
  return body;
}

let visitors = 0;
async function getLimits(rule: string, ...plans: (string | undefined)[]): Promise<number[]> {
  const limits = [];
  for (const plan of plans) {
    visitors += 1;
    limits.push((await code("limit", rule, `visitor ${visitors}`, { plan })).limit);
  }
  return limits;
}

it("a limit for the whole rule leaves a plan with another window alone, and says so", async () => {
  expect((await change("monthly", { limit: 30 })).warning).toContain('another window: "free"');
  expect(await getLimits("monthly", undefined, "free", "pro")).toEqual([30, 3, 1_000]);

  expect(await cli("change", "daily", "--limit", "10", "--for", "1h", "--force")).toMatchObject({
    stdout: expect.stringContaining('Warning: the limit does not apply to plans with another window: "pro"'),
  });
  await advance(2 * SECOND);
  expect(await getLimits("daily", undefined, "pro")).toEqual([10, 1_000]);
});

it("a limit of 0 stops all plans, and the next limit releases them", async () => {
  expect(await change("monthly", { limit: 0 })).not.toHaveProperty("warning");
  expect(await getLimits("monthly", undefined, "free", "pro")).toEqual([0, 0, 0]);

  await change("monthly", { limit: 10 });
  expect(await getLimits("monthly", undefined, "free", "pro")).toEqual([10, 3, 10]);
});

it("a plan that was changed separately keeps its limit", async () => {
  await change("monthly", { plan: "pro", limit: 2 });
  await change("monthly", { plan: "free", limit: 5 });
  for (const limit of [30, 2_000, 10]) {
    await change("monthly", { limit });
    expect(await getLimits("monthly", undefined, "free", "pro")).toEqual([limit, 5, 2]);
  }
});

it("the CLI names the window of an override", async () => {
  await code("limit", "monthly", "ann", { plan: "free" });
  expect(await cli("override", "monthly", "ann", "--limit", "6", "--for", "1h")).toMatchObject({
    stdout: expect.stringContaining("The client's limit is 6 per month."),
  });
});
