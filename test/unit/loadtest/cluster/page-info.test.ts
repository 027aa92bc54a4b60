/** Selects the rule for the demo on the local cluster's dashboard. */
import { expect, it } from "vitest";
import { buildPageInfo } from "../../../../loadtest/cluster/page-info.ts";
import { DEFAULT_POPS, resolvePops } from "../../../../simulation/tools/pops.ts";
import { parseTestRules } from "../../shared/rules/rule-fixtures.ts";

const pops = resolvePops(DEFAULT_POPS).map((pop) => ({ ...pop, url: "http://127.0.0.1:1" }));
const findDemo = (...rules: object[]) => buildPageInfo(pops, parseTestRules(...rules), "t").demo;
const DEMO_RULE = {
  name: "a",
  match: { path: "/a" },
  limit: 20,
  window: "1m",
  threshold: 4,
  lease: 0,
  grace: 0,
};

it.each([
  [{ limit: 60 }],
  [{ lease: "auto" }],
  [{ threshold: 5 }],
  [{ threshold: 1 }],
  [{ limit: 7 }],
  [{ window: "10s" }],
  [{ algorithm: "token-bucket" }],
  [{ mode: "shadow" }],
  [{ align: "clock" }],
  [{ key: ["header:x-api-key"] }],
  [{ match: { path: "/:id" } }],
  [{ match: { path: "/a", headers: { "x-a": "1" } } }],
])("offers no demo for a rule with %j, and explains which rule it needs", (fields) => {
  expect(findDemo({ ...DEMO_RULE, ...fields })).toContain("Add such a rule");
});

it("runs the demo with the rule that has the lowest limit, on a path that the rule matches", () => {
  const lower = { ...DEMO_RULE, name: "b", match: { path: "/b/*", methods: ["POST"] }, limit: 10 };
  expect(findDemo(DEMO_RULE, lower)).toEqual({
    rule: "b",
    method: "POST",
    path: "/b/",
    isByAddress: true,
    limit: 10,
    threshold: 4,
    windowMs: 60_000,
  });
});
