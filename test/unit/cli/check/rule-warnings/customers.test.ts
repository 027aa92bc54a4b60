/** `onecount check` reports mistakes with plans, trusted proxies and usage warnings that cause no error at run time. */
import { beforeEach, expect, it } from "vitest";
import { enterProject } from "../../../temp-project.ts";
import { BINDINGS, check, MIGRATIONS } from "../run-check.ts";

beforeEach(enterProject);

/** Checks a Worker with these rule fields, variables and middleware options. Returns the output without its routine lines. */
function getFindings(rule: object, vars: object, options = ""): string {
  const RULES = [{ name: "api", match: { path: "/api/*" }, limit: 100, window: "1m", ...rule }];
  const config = { main: "index.ts", durable_objects: { bindings: BINDINGS }, migrations: MIGRATIONS };
  const { stdout, stderr } = check({
    "wrangler.json": { ...config, vars: { RULES, ...vars } },
    "index.ts": `import { withRateLimit } from "onecount";
      export { KeyOwner, RegionHub } from "onecount";
      export default withRateLimit(site, { ${options} });`,
  });
  return (stdout + stderr)
    .replace(/^(?:wrangler.json: 1 |api: | {2}applied by |note: (?:KEY_SECRET|.* is deprecated)).*/gm, "")
    .trim();
}

const PLANS = { limits: { by: "code", pro: 500 } };
const TOTAL = { key: ["all"] };
const WARNS = { warn_at: 0.8 };
const WARN_URL = "https://example.com/warnings";

it.each<[string, object, object, string?]>([
  ["limits.by: no module selects a plan", PLANS, {}],
  ["key: customerOf ignores the rule name", TOTAL, {}, "customerOf: (c) => c.user"],
  ["key: customerOf ignores the rule name", TOTAL, {}, "customerOf: async c => c.user"],
  ["key: customerOf ignores the rule name", TOTAL, {}, "customerOf(c) { return c.user; }"],
  ["TRUSTED_PROXIES: 0.0.0.0/0 trusts every client", {}, { TRUSTED_PROXIES: "10.0.0.0/8, 0.0.0.0/0" }],
  ["TRUSTED_PROXIES: ::/0 trusts every client", {}, { TRUSTED_PROXIES: ["10.0.0.0/8", "::/0"] }],
  ["TRUST_PROXY: the limiter does not read it", {}, { TRUST_PROXY: "10.0.0.0/8" }],
  ["TRUSTED_PROXIES contains a secret", {}, { TRUSTED_PROXIES: "header:x-proxy=0123456789abcdef" }],
  ["WARN_URL is not set here", WARNS, {}],
  ["Without it, nothing is sent to WARN_URL", WARNS, { WARN_URL }],
  ["nothing is sent to WARN_URL, because", {}, { WARN_URL }],
  [
    'WARN_QUEUE: expected a queue binding instead of a variable, got "warnings"',
    WARNS,
    { WARN_QUEUE: "warnings" },
  ],
])("reports %j (%#)", (message, rule, vars, options) => {
  expect(getFindings(rule, vars, options)).toContain(message);
});

it.each<[object, object, string]>([
  [PLANS, {}, "customerOf: (c) => c.user"],
  [PLANS, {}, "customerOf"],
  [TOTAL, {}, "customerOf: (c, rule) => c.users[rule]"],
  [{}, { TRUSTED_PROXIES: "10.0.0.0/8", TRUST_PROXY: "true" }, ""],
])("reports nothing for the rule %j with the variables %j and the options %j", (rule, vars, options) => {
  expect(getFindings(rule, vars, options)).toBe("");
});
