/** The check understands Secrets Store bindings, and reports every other binding, table or list that a variable cannot use. */
import { beforeEach, describe, expect, it } from "vitest";
import type { CheckReport } from "../../../../../cli/check/check.ts";
import { VARIABLE_TABLE } from "../../../../../shared/rules/variables/variable-table.ts";
import { enterProject } from "../../../temp-project.ts";
import { check } from "../run-check.ts";

beforeEach(enterProject);

const RULES = { api: { match: { path: "/**" }, limit: 100, window: "1m", warn_at: 0.8 } };
const PROXY_WORKER = 'export * from "onecount/worker"; export { default } from "onecount/worker";';
const MIDDLEWARE =
  'import { createLimiter } from "onecount"; export { KeyOwner } from "onecount"; createLimiter().protect(app);';

function getReport(config: object, code = PROXY_WORKER): CheckReport {
  const exports = { KeyOwner: { type: "durable-object", storage: "sqlite" } };
  const text = JSON.stringify({ main: "index.js", exports, vars: { RULES }, ...config }, undefined, 2);
  return JSON.parse(check({ "wrangler.json": text, "index.js": code }, "--json").stdout);
}

const bindSecrets = (...names: string[]) => ({
  secrets_store_secrets: names.map((binding) => ({ binding, store_id: "store", secret_name: binding })),
});
const TOKENS = ["ADMIN_TOKEN", "VIEW_TOKEN", "COUNT_TOKEN"].flatMap((name) => [name, `${name}_NEXT`]);
const SECRETS = [
  "KEY_SECRET",
  "KEY_SECRET_PREVIOUS",
  ...TOKENS,
  "WARN_URL",
  "WARN_SECRET",
  "TRUSTED_PROXIES",
];

describe("secrets in the Secrets Store", () => {
  it("are not reported as missing", () => {
    expect(getReport(bindSecrets(...SECRETS))).toMatchObject({ ok: true, warnings: [], notes: [] });
  });

  it("are not inherited by an environment", () => {
    const { notes } = getReport({
      ...bindSecrets(...SECRETS),
      env: { live: { vars: { RULES }, ...bindSecrets("WARN_URL") } },
    });
    expect(notes).toEqual([expect.stringMatching(/^WARN_SECRET /)]);
  });

  it("are rejected for every variable that is not a secret", () => {
    const others = Object.keys(VARIABLE_TABLE).filter((name) => !SECRETS.includes(name));
    expect(getReport(bindSecrets(...others)).problems.map(({ field }) => field)).toEqual(others);
  });
});

describe.each(Object.keys(VARIABLE_TABLE))("%s", (field) => {
  it("is reported as a KV namespace, with its environment and line", () => {
    const live = { vars: { RULES }, kv_namespaces: [{ binding: field, id: "id" }] };
    expect(getReport({ env: { live } }).problems).toMatchObject([
      { field, env: "live", found: "a binding in kv_namespaces", line: expect.any(Number) },
    ]);
  });

  it.each([[{ a: "private" }], [[{ a: "private" }]]])(
    "is reported once as %j, without its content",
    (value) => {
      const report = getReport({ vars: { RULES, [field]: value } });
      const problems = field === "CORS_ORIGINS" ? report.warnings : report.problems;
      if (field === "RULES") {
        expect(problems).not.toEqual([]);
      } else {
        expect(problems).toMatchObject([{ field }]);
      }
      // An id is not a secret, so the message may quote it.
      if (field !== "RULE_IDS") {
        expect(JSON.stringify(problems)).not.toContain("private");
      }
    },
  );
});

it.each([
  [
    { durable_objects: { bindings: [{ name: "ADMIN_TOKEN", class_name: "Other" }] } },
    "durable_objects.bindings",
  ],
  [{ queues: { producers: [{ binding: "ADMIN_TOKEN", queue: "q" }] } }, "queues.producers"],
  [{ services: [{ binding: "ADMIN_TOKEN", service: "other" }] }, "services"],
  [{ ai: { binding: "ADMIN_TOKEN" } }, "ai"],
])("a token that is bound by %j is reported", (config, kind) => {
  expect(getReport(config).problems).toMatchObject([{ field: "ADMIN_TOKEN", found: `a binding in ${kind}` }]);
});

it("the bindings that the limiter expects are accepted", () => {
  const bindings = {
    durable_objects: { bindings: [{ name: "KEY_OWNER", class_name: "KeyOwner" }] },
    services: [{ binding: "ORIGIN", service: "site" }],
    assets: { binding: "ASSETS", run_worker_first: true },
    analytics_engine_datasets: [{ binding: "ANALYTICS" }],
    queues: { producers: [{ binding: "WARN_QUEUE", queue: "q" }] },
  };
  expect(getReport(bindings).problems).toEqual([]);
});

it("a host Worker may use names that its middleware does not read", () => {
  const config = {
    vars: { RULES, ORIGIN: "https://example.com" },
    kv_namespaces: [{ binding: "ADMIN_TOKEN" }],
  };
  expect(getReport(config, MIDDLEWARE).problems).toEqual([]);
  const withApi = `import { dashboard } from "onecount/dashboard"; ${MIDDLEWARE}`;
  expect(getReport(config, withApi).problems).toMatchObject([{ field: "ADMIN_TOKEN" }]);
});
