/** Long and cancelled streams in the real runtime. The test moves the Worker's clock instead of waiting. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { ANTHROPIC, OPENAI_CHAT } from "../llm-streams.ts";
import { useTestClock } from "./test-clock.ts";
import { startWorkers } from "./workers.ts";

const [LIMIT, RESERVED, REPORTED] = [10_000, 8_000, 100];
const MINUTE = 60_000;

const code = `
  import { createLimiter } from "onecount";
  import { readTokenUsage, trackTokenUsage } from "onecount/llm";
  export { KeyOwner } from "onecount";

  const rule = { limit: ${LIMIT}, window: "30d", threshold: 1, deadline: "10s" };
  const cost = { by: "response-json:usage.total_tokens", hold: ${RESERVED}, max: ${LIMIT} };
  const limiter = createLimiter({
    rules: { field: { ...rule, cost }, callback: rule, reserve: rule },
  });

  /** Sends the first event, then a comment after each pause, and then the other events. */
  function respond(request) {
    const query = new URL(request.url).searchParams;
    const [first, ...rest] = query.has("anthropic") ? ${JSON.stringify(ANTHROPIC.events)} : ${JSON.stringify(OPENAI_CHAT.events)};
    const { readable, writable } = new TransformStream();
    const writer = writable.getWriter();
    const write = (text) => writer.write(new TextEncoder().encode(text));
    (async () => {
      for (const [index, pauseMs] of query.getAll("pause").entries()) {
        const pause = scheduler.wait(Number(pauseMs));
        await write(index === 0 ? first : ": ping\\n\\n");
        await pause;
      }
      // The CPU limit ends a request like this.
      if (query.has("crash")) return void (await write(": crash\\n\\n"), request.crash());
      await write(rest.join(""));
      await writer.close();
    })();
    return new Response(readable, { headers: { "Content-Type": "text/event-stream" } });
  }

  const key = (request) => new URL(request.url).searchParams.get("key");
  const costAfter = async (_response, _request, { body }) => (await readTokenUsage(body))?.totalTokens;
  const routes = {
    field: limiter.protect(respond, "field", { key }).fetch,
    callback: limiter.protect(respond, "callback", { key, cost: () => ${RESERVED}, costAfter }).fetch,
    async reserve(request, _env, ctx) {
      const reservation = await limiter.reserve("reserve", key(request), { cost: ${RESERVED} });
      const { response, usage } = await trackTokenUsage(respond(request));
      ctx.waitUntil(usage.then((reported) => reservation.settle(reported?.totalTokens)));
      return response;
    },
    peek: async (request) => Response.json(await limiter.peek(new URL(request.url).searchParams.get("rule"), key(request))),
    clock: (request) => Response.json(setTestClock(Number(key(request))) ?? null),
  };
  export default {
    fetch(request, env, ctx) {
      request.crash = () => ctx.abort("the request exceeded its CPU limit");
      return (routes[new URL(request.url).pathname.slice(1)] ?? routes.field)(request, env, ctx);
    },
  };`;

const { site } = await startWorkers(
  {
    site: {
      code,
      variables: { KEY_SECRET: "of a test" },
      classes: ["KeyOwner"],
      isBound: false,
    },
  },
  {
    alias: { onecount: join(ROOT, ENTRIES.index), "onecount/llm": join(ROOT, ENTRIES.llm) },
    plugins: [useTestClock({ firesTimers: true })],
  },
);

let offsetMs = 0;
async function advanceClock(ms: number): Promise<void> {
  offsetMs += ms;
  await (await fetch(`${site}/clock?key=${offsetMs}`)).text();
}

async function getUsed(rule: string, key: string): Promise<number | undefined> {
  const response = await fetch(`${site}/peek?rule=${rule}&key=${key}`);
  return response.ok ? LIMIT - ((await response.json()) as { remaining: number }).remaining : undefined;
}

const expectUsed = (rule: string, key: string, used: number): Promise<void> =>
  expect.poll(() => getUsed(rule, key), { timeout: 20_000 }).toBe(used);

/** Reads a stream, and moves the clock over each of its pauses. Returns the text that arrived. */
async function readStream(path: string, pauses: readonly number[]): Promise<string> {
  const response = await fetch(`${site}/${path}${pauses.map((ms) => `&pause=${ms}`).join("")}`);
  expect(response.status).toBe(200);
  let text = "";
  let passed = 0;
  try {
    for await (const chunk of (response.body as ReadableStream).pipeThrough(new TextDecoderStream())) {
      text += chunk;
      if (passed < pauses.length && text.split("\n\n").length - 1 > passed) {
        await advanceClock(pauses[passed++] as number);
      }
    }
  } catch (error) {
    if (!path.includes("crash")) {
      throw error;
    }
  }
  return text;
}

it.each([
  ["field", "", OPENAI_CHAT],
  ["callback", "&anthropic", ANTHROPIC],
  ["reserve", "&anthropic", ANTHROPIC],
])("a stream of 130 s is charged what it reports: %s", async (rule, format, { events }) => {
  expect(await readStream(`${rule}?key=ann${format}`, [130_000])).toBe(events.join(""));
  await expectUsed(rule, "ann", REPORTED);
});

it.each(["field", "reserve"])("a request that is cancelled is charged its reservation: %s", async (rule) => {
  await readStream(`${rule}?key=dan&crash`, [5 * MINUTE]);
  await advanceClock(3 * MINUTE);
  await expectUsed(rule, "dan", RESERVED);
  // A reservation that was still open would be rejected with a retry after one second.
  if (rule === "field") {
    expect(Number((await fetch(`${site}/field?key=dan`)).headers.get("Retry-After"))).toBeGreaterThan(86_400);
  }
});
