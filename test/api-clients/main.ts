/** `npm run api-clients`: tests the HTTP API from Python and Go, against a local cluster that this script starts. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fail, getErrorMessage, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { LOCAL_TOKEN, startCluster } from "../../loadtest/cluster/cluster.ts";
import { ROOT } from "../../scripts/entries.ts";
import { checkSample, type Sample } from "./samples.ts";
import { HERE, installGoTools, installPythonTools, run, type Variables } from "./tools.ts";

const HELP = `Usage: npm run api-clients -- [--only python|go|schemathesis]

Generates a Python and a Go client from schema/openapi.json and reaches a limit with each, runs the manual's samples, and
runs Schemathesis. A part whose tools cannot be installed prints a line that begins with SKIPPED.`;

const DOCUMENT = join(ROOT, "schema/openapi.json");
const COUNT_TOKEN = "count-token-of-the-test";
const LIMIT = 3;

/** No window ends during the test, and no slow machine misses a deadline. */
const base = { match: false, limit: LIMIT, window: "30d", deadline: "10s" };
const local = { ...base, exact: false };
const RULES = {
  mail: { ...base, threshold: 1, lease: 0, grace: 0, usage: true },
  plans: { ...local, limits: { by: "header:x-plan", pro: 50 }, block_for: "1m" },
  bucket: { ...local, algorithm: "token-bucket", key: ["header:x-api-key"] },
  slots: { match: false, limit: LIMIT, algorithm: "concurrent", hold_max: "30s", deadline: "10s" },
  monthly: { ...local, window: "month", usage: true },
};

interface Part {
  readonly title: string;
  /** Installs the tools, and returns the test. */
  install(folder: string): Promise<(api: Variables) => Promise<void>>;
}

const PARTS: Readonly<Record<string, Part>> = {
  python: {
    title: "the generated Python client and the manual's Python sample",
    async install(folder) {
      const bin = await installPythonTools();
      const python = join(bin, "python");
      const sample: Sample = {
        language: "python",
        timeout: ["timeout=6", "timeout=60"],
        policy: ["FAIL_OPEN = True", "FAIL_OPEN = False"],
        build: async (code) => (variables) => run(folder, [python, "-c", code], variables),
      };
      return async (api) => {
        // The generator does not know the media type of /metrics. Any other warning is a failure.
        const config = {
          content_type_overrides: { "application/openmetrics-text": "text/plain" },
          post_hooks: [],
        };
        writeFileSync(join(folder, "config.json"), JSON.stringify(config));
        await run(folder, [
          ...[join(bin, "openapi-python-client"), "generate", "--path", DOCUMENT, "--config", "config.json"],
          ...["--meta", "none", "--output-path", "onecount", "--fail-on-warning"],
        ]);
        await run(folder, [python, join(HERE, "reach_limit.py")], {
          ...api,
          PYTHONPATH: folder,
          PYTHONOPTIMIZE: "",
        });
        await checkSample(sample, api, LIMIT);
      };
    },
  },
  go: {
    title: "the generated Go client and the manual's Go sample",
    async install(folder) {
      const generator = await installGoTools(folder);
      const sample: Sample = {
        language: "go",
        timeout: ["Timeout: 6 * time.Second", "Timeout: time.Minute"],
        policy: ["failOpen = true", "failOpen = false"],
        async build(code) {
          writeFileSync(join(folder, "sample.go"), code);
          await run(folder, ["go", "build", "-o", "sample", "sample.go"]);
          return (variables) => run(folder, [join(folder, "sample")], variables);
        },
      };
      return async (api) => {
        mkdirSync(join(folder, "onecount"));
        await run(folder, [
          generator,
          "-generate",
          "types,client",
          "-package",
          "onecount",
          "-o",
          "onecount/client.go",
          DOCUMENT,
        ]);
        copyFileSync(join(HERE, "reach_limit.go"), join(folder, "reach_limit.go"));
        await run(folder, ["go", "run", "reach_limit.go"], api);
        await checkSample(sample, api, LIMIT);
      };
    },
  },
  schemathesis: {
    title: "Schemathesis",
    async install(folder) {
      const bin = await installPythonTools();
      return async (api) => {
        for (const file of ["hooks.py", "schemathesis.toml"]) {
          copyFileSync(join(HERE, file), join(folder, file));
        }
        const options = [
          "--url",
          api.ONECOUNT_URL ?? "",
          "--header",
          `Authorization: Bearer ${LOCAL_TOKEN}`,
          "--no-color",
        ];
        const report = await run(folder, [join(bin, "schemathesis"), "run", DOCUMENT, ...options], {
          ...api,
          PYTHONHASHSEED: "0",
        });
        console.log(report.slice(report.search(/^=+ SUMMARY/m)).trim());
        checkCalls(readFileSync(join(folder, "calls.jsonl"), "utf8"));
      };
    },
  },
};

/** A run that got only errors would have compared no result with the document. */
function checkCalls(log: string): void {
  const calls = log
    .trim()
    .split("\n")
    .map((line): { route: string; status: number; request: string } => JSON.parse(line));
  const succeeded = calls.filter(({ status }) => status === 200);
  const routes = new Set(succeeded.map(({ route }) => route));
  assert.deepEqual(
    [...new Set(calls.map(({ route }) => route))].filter((route) => !routes.has(route)),
    [],
    "a route never responded with 200",
  );
  const digest = createHash("sha256")
    .update(JSON.stringify(calls.map(({ request }) => request)))
    .digest("hex");
  console.log(
    `${calls.length} requests, ${succeeded.length} with status 200; their digest is ${digest.slice(0, 12)} in every run`,
  );
}

/** Each part gets a new cluster, so that it starts with empty counters. */
async function withCluster(test: (api: Variables) => Promise<void>): Promise<void> {
  const faults: string[] = [];
  const cluster = await startCluster({
    rules: RULES,
    pops: ["LHR"],
    distance: 0,
    vars: {
      COUNT_TOKEN,
      COUNT_TOKEN_RULES: "mail",
    },
    // The API turns an unexpected error into a 503, and logs it.
    onOutput: (line) =>
      void (/"event":"([a-z]+-fault|plugin-failed)"|Uncaught/.test(line) && faults.push(line)),
  });
  try {
    const tokens = { ONECOUNT_TOKEN: COUNT_TOKEN, ADMIN_TOKEN: LOCAL_TOKEN };
    await test({ ONECOUNT_URL: `${cluster.pops[0]?.url}/_onecount`, ...tokens, no_proxy: "127.0.0.1" });
    assert.deepEqual(faults, [], `the Worker logged faults:\n${faults.join("\n")}`);
  } finally {
    await cluster.stop();
  }
}

async function runPart({ title, install }: Part): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "onecount-api-clients-"));
  try {
    const test = await install(folder).catch((error: unknown) => {
      console.log(
        `${getErrorMessage(error)}\nSKIPPED: ${title} (the tools could not be installed, see above)`,
      );
    });
    if (test === undefined) {
      return;
    }
    const startedAt = performance.now();
    await withCluster(test).catch((error: unknown) => fail(`${title}: ${getErrorMessage(error)}`));
    console.log(`passed: ${title} (${Math.round((performance.now() - startedAt) / 1_000)} s)`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

await runCli(async () => {
  const { only } = parseOptions({ only: { type: "string" } }, HELP).values;
  const parts = Object.entries(PARTS).filter(([name]) => only === undefined || name === only);
  if (parts.length === 0) {
    fail(`--only: expected one of ${Object.keys(PARTS).join(", ")}`);
  }
  for (const [, part] of parts) {
    await runPart(part);
  }
});
