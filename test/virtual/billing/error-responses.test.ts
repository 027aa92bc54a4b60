/** What an error costs under a rule that takes its cost from the response. */
import { Hono } from "hono";
import { HTTPException } from "hono/http-exception";
import { describe, expect, it } from "vitest";
import { formatEvents } from "../../llm-streams.ts";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";

const [CREDITS, HOLD, MAX] = [100_000, 3_000, 8_000];
const JSON_COST = { cost: { by: "response-json:usage.total_tokens", hold: HOLD, max: MAX } };
const HEADER_COST = { cost: { by: "response-header:x-tokens", hold: HOLD, max: MAX } };

const respondWithError = (status: number): Response => Response.json({ error: "Try again" }, { status });

function crash(): never {
  throw new RangeError("The handler has failed");
}

interface Options {
  readonly callbacks?: object;
  readonly usesHono?: boolean;
  /** The status with which Hono responds for a handler that has thrown. */
  readonly errorStatus?: number;
  /** True if the client disconnects while the handler runs. */
  readonly disconnects?: boolean;
  readonly read?: (response: Response) => Promise<unknown>;
}

/** Sends one request. Returns the credits that it has spent, which must equal the recorded usage. */
async function spend(
  setup: (typeof SETUPS)[number],
  fields: object,
  respond: () => Response,
  { callbacks, usesHono, errorStatus = 500, disconnects, read = (response) => response.text() }: Options = {},
): Promise<number> {
  const site = await deploy({
    rules: { tokens: { match: { path: "/" }, limit: 0, window: "month", usage: true, ...fields } } as Rules,
    worker(scope) {
      const limiter = setUpLimiter(setup, scope);
      const options = { key: () => "ann", ...callbacks };
      const handle = () => scope.sleep(disconnects ? 5 * SECOND : 0).then(respond);
      const app = usesHono
        ? new Hono()
            .use(scope.load("hono").rateLimit(limiter, options))
            .get("/", handle)
            .onError((error) => respondWithError(error instanceof HTTPException ? error.status : errorStatus))
        : limiter.protect(handle, options);
      const fetch = async (...args: [Request, never, never]): Promise<Response> =>
        Promise.resolve(app.fetch(...(args as [never, never, never]))).catch(() => respondWithError(500));
      return { limiter, fetch };
    },
  });
  const { fetch, limiter } = site.startIsolate();
  await limiter.topUp("tokens", "ann", CREDITS, { carryOver: true });
  if (disconnects) {
    const client = new AbortController();
    void fetch("/", { signal: client.signal }).catch(() => undefined);
    await site.advance(3 * SECOND);
    client.abort();
  } else {
    await read(await fetch("/"));
  }
  await site.advance(3 * MINUTE);

  const spent = CREDITS - ((await limiter.peek("tokens", "ann")).credits ?? 0);
  expect((await limiter.usage("tokens", "ann")).allowed).toBe(spent);
  return spent;
}

describe.each(SETUPS)("%s", (setup) => {
  describe.each([
    ["a JSON field", JSON_COST],
    ["a header", HEADER_COST],
  ])("with a cost from %s", (_name, fields) => {
    const report = (tokens: unknown, status: number) => (): Response =>
      Response.json({ usage: { total_tokens: tokens } }, { status, headers: { "x-tokens": `${tokens}` } });

    it.each([400, 429, 503])("status %i without a cost is free", async (status) => {
      expect(await spend(setup, fields, () => respondWithError(status))).toBe(0);
      expect(await spend(setup, fields, () => new Response(null, { status }))).toBe(0);
    });

    it("it is also free if the rule counts its status", async () => {
      expect(
        await spend(setup, { ...fields, count: { status: [200, 400] } }, () => respondWithError(400)),
      ).toBe(0);
    });

    it("an error pays the cost that it reports, or max for an invalid one", async () => {
      expect(await spend(setup, fields, report(50, 500))).toBe(50);
      expect(await spend(setup, fields, report("many", 500))).toBe(MAX);
    });

    it("a success without a cost pays max", async () => {
      expect(await spend(setup, fields, () => Response.json({}, { status: 399 }))).toBe(MAX);
    });

    it("a handler that throws is free, also if Hono responds for it", async () => {
      expect(await spend(setup, fields, crash)).toBe(0);
      expect(await spend(setup, fields, crash, { usesHono: true })).toBe(0);
    });

    it.each([
      ["without a router", {}],
      ["if Hono responds with 500", { usesHono: true }],
      ["if Hono responds with 400", { usesHono: true, errorStatus: 400 }],
    ])("a handler that throws after a disconnect pays its hold, %s", async (_, options) => {
      expect(await spend(setup, fields, crash, { ...options, disconnects: true })).toBe(HOLD);
    });

    it("Hono's HTTPException is a response", async () => {
      const refuse = (): never => {
        throw new HTTPException(400);
      };
      expect(await spend(setup, fields, refuse, { usesHono: true })).toBe(0);
    });
  });

  describe("a client that closes a stream after the events that it has received", () => {
    const USAGE = { usage: { total_tokens: 100 } };
    const COMPLETED = { type: "response.completed", ...USAGE };
    const closeAfter = (text: string, fields: object = JSON_COST, options?: Options): Promise<number> => {
      const start = (stream: ReadableStreamDefaultController) =>
        stream.enqueue(new TextEncoder().encode(text));
      const headers = { "Content-Type": "text/event-stream" };
      const read = async ({ body }: Response): Promise<void> => {
        const reader = body?.getReader();
        await reader?.read();
        await reader?.cancel();
      };
      return spend(setup, fields, () => new Response(new ReadableStream({ start }), { headers }), {
        read,
        ...options,
      });
    };

    it.each([
      ["[DONE]", formatEvents(USAGE, "[DONE]")],
      ["message_stop", formatEvents(USAGE, { type: "message_stop" })],
      ["response.completed", formatEvents(COMPLETED)],
    ])("pays the reported cost after %s", async (_, text) => {
      expect(await closeAfter(text)).toBe(100);
    });

    it.each([
      ["a running total", formatEvents(USAGE)],
      [
        "output that imitates the end",
        formatEvents({ ...USAGE, text: "\n\u2028data: [DONE]", args: { type: "message_stop" } }),
      ],
      ["the first of several streams", formatEvents(USAGE, "[DONE]", { text: "More" })],
      ["a part of the last event", `${formatEvents(USAGE)}data: {"type":"response.completed","a":{}`],
    ])("pays its hold after %s", async (_, text) => {
      expect(await closeAfter(text)).toBe(HOLD);
    });

    it.runIf(setup === "embedded")("pays what costAfter finds in the whole body", async () => {
      const costAfter = async (_response: Response, _request: Request, { body }: { body: Response }) =>
        (await body.text())?.includes("[DONE]") ? 100 : undefined;
      const callbacks = { cost: () => HOLD, costAfter };
      expect(await closeAfter(formatEvents(USAGE, "[DONE]"), {}, { callbacks })).toBe(100);
    });
  });

  it("an error that is cut off before its usage pays its hold", async () => {
    const respond = (): Response => new Response(new ReadableStream(), { status: 400 });
    expect(await spend(setup, JSON_COST, respond, { read: async ({ body }) => body?.cancel() })).toBe(HOLD);
  });
});

it.each([
  ["synchronous", () => undefined],
  ["asynchronous", async () => undefined],
])("an error is free if a %s costAfter returns no cost, and a success is not", async (_name, costAfter) => {
  const callbacks = { cost: () => HOLD, costAfter };
  expect(await spend("embedded", {}, () => respondWithError(503), { callbacks })).toBe(0);
  expect(await spend("embedded", {}, () => Response.json({}), { callbacks })).toBe(HOLD);
  expect(await spend("embedded", {}, crash, { callbacks })).toBe(0);
  expect(await spend("embedded", {}, crash, { callbacks, usesHono: true })).toBe(0);
});
