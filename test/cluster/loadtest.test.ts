/** Runs `npm run loadtest` end to end, with the built-in runner. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import type { LimiterReport } from "../../loadtest/k6/report.ts";
import { getWindowBound } from "../../shared/rules/bounds/bound.ts";
import { isFull } from "../length.ts";

const MAIN = fileURLToPath(new URL("../../loadtest/k6/main.ts", import.meta.url));

/** Runs the command as if k6 were not installed. */
function run(...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
  const env = { ...process.env, K6: "/nonexistent/k6" };
  return new Promise((resolve) => {
    execFile(process.execPath, [MAIN, ...args], { env }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr });
    });
  });
}

// Latency is meaningless while other tests share the machine.
const IGNORE_LATENCY = ["--distance", "0.5", "--env", "LATENCY_MS=60000"];

test("without k6, the built-in runner passes all checks of the demo scenario", async () => {
  const { code, stdout, stderr } = await run("demo", ...IGNORE_LATENCY);
  expect({ code, stdout }).toMatchObject({ code: 0, stdout: expect.stringContaining("✓ then TYO rejects") });
  expect(stdout).not.toContain("✗");
  // A k6 script cannot import the product's formula for the maximum, so check that its copy agrees.
  const maximum = getWindowBound({ limit: 10, threshold: 4, grace: 2, sources: 4 });
  expect(stdout).toContain(`count<=${maximum} `);
  expect(stdout).toContain(`The maximum is ${maximum - 10} `);
  expect(stdout).toMatch(/^requests +10 allowed, 4 rejected$/m);
  expect(stdout).toMatch(/^claims +1 client with an owner$/m);
  expect(stderr).toMatch(
    /^there is no k6 at \$K6 \(\/nonexistent\/k6\); to install it: .+\n.*which is not k6\n$/,
  );
});

test.runIf(isFull)(
  "a run exits with 99 if the cluster allows more requests than the script expects",
  async () => {
    // The rule allows ten requests at one POP, but the script is told to expect at most six.
    const load = ["--pops", "LHR", "--rate", "10", "--seconds", "3"];
    const { code, stdout, stderr } = await run(
      "spread",
      ...IGNORE_LATENCY,
      ...load,
      "--env",
      "LIMIT=6",
      "--json",
    );
    expect(stderr).toMatch(/✗ +admitted +count<=6 +count=10/);
    expect(code).toBe(99);
    const report = JSON.parse(stdout) as LimiterReport;
    // The runner drops iterations that were due while this machine stalled.
    const [, dropped] = /dropped_iterations +count==0 +count=(\d+)/.exec(stderr) ?? [];
    const denied = 20 - Number(dropped);
    expect(report).toMatchObject({ exitCode: 99, admitted: 10, denied, claims: 1, excess: 0, bound: 10 });
  },
);
