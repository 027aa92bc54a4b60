/** A stream is charged what it reports, however long it runs. */
import { expect, it } from "vitest";
import { ANTHROPIC, OPENAI_CHAT } from "../../llm-streams.ts";
import { MINUTE, type Scope, SECOND } from "../support/deployment.ts";
import { deployForEachTest, routeByPath } from "../support/front-ends.ts";

const [LIMIT, RESERVED, REPORTED] = [10_000, 8_000, 100];

function worker({ createLimiter, load, sleep }: Scope) {
  const { readTokenUsage, trackTokenUsage } = load("llm");
  const rule = { limit: LIMIT, window: "30d", threshold: 1 } as const;
  const cost = { by: "response-json:usage.total_tokens", hold: RESERVED, max: LIMIT } as const;
  const limiter = createLimiter({
    rules: {
      field: { ...rule, cost },
      short: { ...rule, window: "1m", cost },
      callback: rule,
      reserve: rule,
    },
    plugins: [load("api").api],
  });

  /** Sends the first event, then a comment between the pauses, and then the other events. */
  function respond(request: Request): Response {
    const query = new URL(request.url).searchParams;
    const [first, ...rest] = (query.has("anthropic") ? ANTHROPIC : OPENAI_CHAT).events;
    const body = new ReadableStream({
      async start(controller) {
        const write = (text = "") => controller.enqueue(new TextEncoder().encode(text));
        for (const [index, pauseMs] of query.getAll("pause").entries()) {
          write(index === 0 ? first : ": ping\n\n");
          await sleep(Number(pauseMs));
        }
        write(rest.join(""));
        controller.close();
      },
    });
    return new Response(body, { headers: { "Content-Type": "text/event-stream" } });
  }

  const key = (request: Request) => String(new URL(request.url).searchParams.get("key"));
  const fetch = routeByPath({
    field: limiter.protect(respond, "field", { key }),
    short: limiter.protect(respond, "short", { key }),
    callback: limiter.protect(respond, "callback", {
      key,
      cost: () => RESERVED,
      costAfter: async (_response, _request, { body }) => (await readTokenUsage(body))?.totalTokens,
    }),
    reserve: {
      async fetch(request, _env, ctx) {
        const reservation = await limiter.reserve("reserve", key(request), { cost: RESERVED });
        const { response, usage } = await trackTokenUsage(respond(request));
        ctx.waitUntil(usage.then((reported) => reservation.settle(reported?.totalTokens)));
        return response;
      },
    },
  });
  return { limiter, fetch };
}

const { at, advance, getSite } = deployForEachTest({ worker });
const { fetch, code, http } = at("LHR");

async function expectUsed(rule: string, key: string, used: number): Promise<void> {
  await advance(SECOND);
  expect(await code("peek", rule, key)).toMatchObject({ remaining: LIMIT - used });
}

async function readStream(path: string, pauses: readonly number[]): Promise<string> {
  const response = await fetch(`/${path}${pauses.map((ms) => `&pause=${ms}`).join("")}`);
  expect(response.status).toBe(200);
  return response.text();
}

it.each([
  ["field", "", OPENAI_CHAT],
  ["callback", "&anthropic", ANTHROPIC],
  ["reserve", "&anthropic", ANTHROPIC],
])("a stream of 130 s is charged what it reports: %s", async (rule, format, { events }) => {
  expect(await readStream(`${rule}?key=ann${format}`, [130_000])).toBe(events.join(""));
  await expectUsed(rule, "ann", REPORTED);
});

it.each(["field", "callback", "reserve"])(
  "a stream of 150 minutes is charged what it reports: %s",
  async (rule) => {
    await readStream(`${rule}?key=bob`, [50 * MINUTE, 50 * MINUTE, 50 * MINUTE]);
    await expectUsed(rule, "bob", REPORTED);
  },
);

it("a stream of ten windows is charged when it ends", async () => {
  await readStream("short?key=cho", [5 * MINUTE, 5 * MINUTE]);
  await expectUsed("short", "cho", REPORTED);
});

it.each(["field", "reserve"])(
  "a request whose isolate is evicted is charged its reservation: %s",
  async (rule) => {
    await fetch(`/${rule}?key=dan&pause=${10 * MINUTE}`);
    await advance(5 * MINUTE);
    getSite().evictIsolates();
    await advance(3 * MINUTE);
    await expectUsed(rule, "dan", RESERVED);
    // A reservation that was still open would be rejected with a retry after one second.
    if (rule === "field") {
      expect(Number((await fetch("/field?key=dan")).headers.get("Retry-After"))).toBeGreaterThan(86_400);
    }
  },
);

it("a stream that is silent for more than an hour counts as abandoned", async () => {
  await readStream("field?key=eve", [63 * MINUTE]);
  await expectUsed("field", "eve", RESERVED);
});

it("the HTTP API corrects the charge of an expired reservation, and the client is allowed again", async () => {
  const client = { rule: "reserve", key: "fay" };
  const { decision } = await http("acquire", { ...client, cost: LIMIT });
  const { receipt } = decision as { receipt: string };
  await advance(130_000);
  await expectUsed("reserve", "fay", LIMIT);
  expect(await http("limit", client)).toMatchObject({ decision: { success: false } });
  expect(await http("settle", { receipt, cost: REPORTED })).toEqual({ found: true });
  expect(await http("settle", { receipt, cost: 0 })).toEqual({ found: false });
  await expectUsed("reserve", "fay", REPORTED);
  await advance(SECOND);
  expect(await http("limit", client)).toMatchObject({ decision: { success: true } });
});
