/** Deployed copies of the proxy Worker and of the examples store their counters under these ids. */
import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { readWranglerFile } from "../../../loadtest/cluster/wrangler-file.ts";
import { parseRules } from "../../../shared/rules/rule.ts";

/** The id, threshold and grace of each rule in version 0.2.0, which needed RULE_IDS for these ids. */
const RELEASED_RULES = {
  "wrangler.toml": {
    login: ["ed0166432eab7ce6", 4, 2],
    site: ["683d2fa5572f02f9", 20, 10],
    files: ["e3d8dee059ddef22", 500, 250],
  },
  "examples/chat/wrangler.toml": {
    sending: ["43d7a25ec5cedb8b", 1, 0],
    address: ["31d1df211c2a9155", 4, 2],
    passwords: ["89b79fa21b5b28bd", 1, 0],
    names: ["7694b6d297a324d7", 1, 0],
    entering: ["b8ddc8c1c390b728", 4, 2],
  },
  "examples/plain/wrangler.toml": { site: ["683d2fa5572f02f9", 1, 0] },
  "examples/nightly-job/wrangler.toml": { provider: ["4b5a40c24764aeb6", 1, 0] },
};

it.each(Object.entries(RELEASED_RULES))("%s keeps its released rules without RULE_IDS", (file, released) => {
  const { vars } = readWranglerFile(fileURLToPath(new URL(`../../../${file}`, import.meta.url)));
  const { ok, rules } = parseRules(vars.RULES);
  expect(ok).toBe(true);
  expect(
    Object.fromEntries(rules.map(({ name, ruleId, threshold, grace }) => [name, [ruleId, threshold, grace]])),
  ).toEqual(released);
  expect(vars).not.toHaveProperty("RULE_IDS");
});
