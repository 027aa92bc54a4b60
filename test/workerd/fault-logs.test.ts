/** Users are asked to report fault lines, so each must say where the error arose, and in which version. */
import { createExecutionContext } from "cloudflare:test";
import { expect, it, vi } from "vitest";
import { ObjectPluginSet } from "../../coordinator/plugin-set.ts";
import { toUnavailable } from "../../plugins/api/http/faults.ts";
import { metricsObjects } from "../../plugins/metrics/object.ts";
import { createLimiter } from "../../presets/core.ts";
import { VERSION } from "../../shared/version.ts";

const BUG = new Error("a bug");
const throwBug = (): never => {
  throw BUG;
};

it.each<[string, () => unknown]>([
  ["api-fault", () => toUnavailable(BUG)],
  ["plugin-failed", () => new ObjectPluginSet([metricsObjects], "test").notify(throwBug)],
  [
    "limiter-fault",
    () => {
      const env = Object.defineProperty({}, "KEY_SECRET", { get: throwBug, enumerable: true });
      const worker = createLimiter().protect(() => new Response("ok"));
      return worker.fetch(
        new Request("https://example.com/") as never,
        env as never,
        createExecutionContext(),
      );
    },
  ],
])("%s has the stack and the version", async (event, cause) => {
  const log = vi.spyOn(console, "error").mockReturnValue();
  await cause();
  expect(log.mock.calls.map(([line]) => JSON.parse(line))).toMatchObject([
    { event, error: "Error: a bug", stack: BUG.stack, version: VERSION },
  ]);
});
