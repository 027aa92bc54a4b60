/**
 * A Worker on the Free plan has used up its daily quota, so every call to a Durable Object fails until midnight UTC.
 */

import { beforeEach, describe, expect, it } from "vitest";
import type { LiveMessage } from "../../plugins/api/logic/dashboard-stream.ts";
import { describeHubErrors } from "../../plugins/dashboard/page/stream/refusals.ts";
import { createState } from "../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../plugins/dashboard/page/stream/state-updates.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { captureLog, getStatuses, type LogLine } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const PLATFORM_ERROR = "Exceeded allowed volume of requests in Durable Objects free tier.";
const fail = () => Promise.reject(new Error(PLATFORM_ERROR));
const exhausted = {
  getByName: () => ({ ask: fail, fetch: fail, metrics: fail, accuracy: fail, command: fail }),
};
const ADMIN_TOKEN = "correct horse battery staple";
const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
const createWorker = (rule = {}) =>
  freshWorker({
    KEY_OWNER: exhausted,
    REGION_HUB: exhausted,
    ADMIN_TOKEN,
    RULES: { test: createRule({ threshold: 1, ...rule }) },
  });

let lines: LogLine[];
beforeEach(() => {
  lines = captureLog("info", "warn", "error");
});

describe("when the Free plan's daily quota is used up", () => {
  it.each([
    ["local", [200, 200, 200, 200, 200, 429, 429]],
    ["open", [200, 200, 200, 200, 200, 200, 200]],
    ["closed", [503, 503, 503, 503, 503, 503, 503]],
  ])("requests follow on_failure = %s", async (on_failure, expected) => {
    const worker = await createWorker({ on_failure });
    expect(await getStatuses(worker, expected.length)).toEqual(expected);
  });

  it("the log quotes the platform's error", async () => {
    const worker = await createWorker();
    await worker.fetch("/");
    await worker.fetch("/");
    expect(lines.filter(({ event }) => event === "degraded-start")).toEqual([
      {
        event: "degraded-start",
        docs: expect.any(String),
        at: expect.any(String),
        rule: "test",
        pop: "local",
        key: expect.stringMatching(/^[0-9a-f]{32}$/),
        cause: "unreachable",
        error: `Error: ${PLATFORM_ERROR}`,
      },
    ]);
  });

  it("the metrics name the Free plan as the cause, without quoting the error", async () => {
    const worker = await createWorker();
    const metrics = await worker.fetch("/_onecount/metrics", { headers });
    // workerd logs a warning if `text()` is called for an unknown content type.
    const text = new TextDecoder().decode(await metrics.arrayBuffer());
    for (const region of REGIONS) {
      expect(text).toContain(`\nonecount_hub_up{region="${region}",cause="free-plan"} 0\n`);
    }
    expect(text).not.toContain("Exceeded");
  });

  it("the dashboard shows the error, and explains that on_failure applies", async () => {
    const worker = await createWorker();
    const stream = await worker.fetch("/_onecount/v1/live", { headers });
    const reader = (stream.body as ReadableStream).pipeThrough(new TextDecoderStream()).getReader();
    const state = createState();
    let text = "";
    while (Array.from(state.silent.values()).filter((error) => error !== undefined).length < REGIONS.length) {
      const { value, done } = await reader.read();
      expect(done).toBe(false);
      text += value;
      const events = text.split("\n\n");
      text = events.pop() ?? "";
      for (const event of events) {
        applyMessage(state, JSON.parse(event.replace("data: ", "")) as LiveMessage);
      }
    }
    await reader.cancel();
    const [sentence, ...others] = describeHubErrors(state);
    expect(sentence).toContain(PLATFORM_ERROR);
    expect(sentence).toMatch(/ Until midnight UTC .* setting for outages\.$/);
    expect(others).toEqual([]);
  });
});
