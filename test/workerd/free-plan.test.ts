/** A site on the Free plan that has used up its day: the platform fails every call of an object until midnight UTC. */

import { beforeEach, describe, expect, it } from "vitest";
import { describeHubErrors } from "../../plugins/dashboard/page/refusals.ts";
import { createState } from "../../plugins/dashboard/page/state.ts";
import { applyMessage } from "../../plugins/dashboard/page/state-updates.ts";
import { REGIONS } from "../../shared/places/region.ts";
import type { LiveMessage } from "../../shared/protocol/dashboard-stream.ts";
import { freshWorker, ruleOf } from "./fresh-worker.ts";
import { type Line, logged, statusesOf } from "./seen.ts";

const WORDS = "Exceeded allowed volume of requests in Durable Objects free tier.";
const fail = () => Promise.reject(new Error(WORDS));
const usedUp = {
  getByName: () => ({ ask: fail, fetch: fail, metrics: fail, accuracy: fail, command: fail }),
};
const ADMIN_TOKEN = "correct horse battery staple";
const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
const site = (rule = {}) =>
  freshWorker({
    KEY_OWNER: usedUp,
    REGION_HUB: usedUp,
    ADMIN_TOKEN,
    RULES: [ruleOf({ threshold: 1, ...rule })],
  });

let lines: Line[];
beforeEach(() => {
  lines = logged("info", "warn", "error");
});

describe("when the Free plan's day is used up", () => {
  it.each([
    ["local", [200, 200, 200, 200, 200, 429, 429]],
    ["open", [200, 200, 200, 200, 200, 200, 200]],
    ["closed", [503, 503, 503, 503, 503, 503, 503]],
  ])("on_failure = %s decides", async (on_failure, expected) => {
    const worker = await site({ on_failure });
    expect(await statusesOf(worker, expected.length)).toEqual(expected);
  });

  it("the log says so, in the platform's words", async () => {
    const worker = await site();
    await worker.fetch("/");
    await worker.fetch("/");
    expect(lines.filter(({ event }) => event === "degraded-start")).toEqual([
      {
        event: "degraded-start",
        at: expect.any(String),
        rule: "test",
        pop: "local",
        key: expect.stringMatching(/^[0-9a-f]{32}$/),
        cause: "unreachable",
        error: `Error: ${WORDS}`,
      },
    ]);
  });

  it("the metrics name it as the cause, and repeat no words from outside", async () => {
    const worker = await site();
    const metrics = await worker.fetch("/_onecount/metrics", { headers });
    // workerd warns of `text()` for a type that it does not know.
    const text = new TextDecoder().decode(await metrics.arrayBuffer());
    for (const region of REGIONS)
      expect(text).toContain(`\nonecount_hub_up{region="${region}",cause="free-plan"} 0\n`);
    expect(text).not.toContain("Exceeded");
  });

  it("the live page says so, and what holds meanwhile", async () => {
    const worker = await site();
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
      for (const event of events) applyMessage(state, JSON.parse(event.replace("data: ", "")) as LiveMessage);
    }
    await reader.cancel();
    const [sentence, ...others] = describeHubErrors(state);
    expect(sentence).toContain(WORDS);
    expect(sentence).toMatch(/ Until midnight UTC .* on_failure decides\.$/);
    expect(others).toEqual([]);
  });
});
