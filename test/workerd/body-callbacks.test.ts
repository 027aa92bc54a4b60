/** Callbacks that read a request's or a response's body, and rules that take the cost from the response body. */
import { describe, expect, it, vi } from "vitest";
import { createLimiter, type LimiterOptions, REFUSE, type SmallBody } from "../../presets/library.ts";
import { type App, type Callbacks, FRAMEWORKS, freshApp, getFetch } from "./fresh-app.ts";
import { createRule } from "./fresh-worker.ts";

const rules = { test: createRule({ limit: 2, threshold: 1 }) };
const post = (body: BodyInit) => ({ method: "POST", body });
const getRemaining = ({ headers }: Response) => /r=(\d+)/.exec(headers.get("RateLimit") ?? "")?.[1];

/** Creates an application with this handler. */
const createApp = (
  handler: (request: Request) => Response | Promise<Response>,
  options: LimiterOptions,
  callbacks?: Callbacks,
): App => freshApp(getFetch(createLimiter(options).protect(handler, callbacks)));

describe.each(Object.entries(FRAMEWORKS))("%s", (_name, createFetch) => {
  it("takes the key and the decision to skip from the request body, with async callbacks", async () => {
    const readAccount = async (body: SmallBody) => ((await body.json()) as { account?: string })?.account;
    const app = freshApp(
      createFetch(
        { rules },
        {
          key: async (_context, { body }) => readAccount(body),
          skip: async (_context, { body }) => (await readAccount(body)) === "monitor",
        },
      ),
    );
    const sendAs = async (account: string) =>
      (await app.fetch("/", post(JSON.stringify({ account })))).status;
    expect([await sendAs("ann"), await sendAs("ann"), await sendAs("ann"), await sendAs("bob")]).toEqual([
      200, 200, 429, 200,
    ]);
    for (let times = 0; times < 3; times += 1) {
      expect(await sendAs("monitor")).toBe(200);
    }
  });

  it("charges the cost that a synchronous or asynchronous costAfter returns", async () => {
    for (const costAfter of [
      ({ status }: Response) => (status === 401 ? 1 : 0),
      async ({ status }: Response) => (status === 401 ? 1 : 0),
    ]) {
      const app = freshApp(createFetch({ rules }, { costAfter }));
      const statuses: number[] = [];
      for (const status of [200, 401, 200, 401, 200]) {
        const response = await app.fetch(`/?status=${status}`);
        statuses.push(response.status);
        await response.text();
      }
      expect(statuses).toEqual([200, 401, 200, 401, 429]);
    }
  });
});

it("passes a body of any length to the handler, and gives callbacks undefined for one above 64 KiB", async () => {
  const texts: (number | undefined)[] = [];
  const app = createApp(
    async (request) => new Response(String((await request.text()).length)),
    {
      rules: { test: createRule({ limit: 100 }) },
    },
    {
      key: async (_context, { body }) => {
        texts.push((await body.text())?.length);
        return "ann";
      },
    },
  );
  const lengths = [0, 10, 65_536, 65_537, 1_000_000];
  for (const length of lengths) {
    const body = "x".repeat(length);
    expect(await (await app.fetch("/", post(body))).text()).toBe(String(length));
    // A stream has no declared length.
    const { readable, writable } = new TransformStream();
    void new Response(body).body?.pipeTo(writable);
    expect(await (await app.fetch("/", post(readable))).text()).toBe(String(length));
  }
  expect(texts).toEqual([0, 0, 10, 10, 65_536, 65_536, undefined, undefined, undefined, undefined]);
});

it.each<[string, NonNullable<Callbacks["key"]>]>([
  ["synchronously", () => REFUSE],
  ["after reading the body", async (_context, { body }) => ((await body.formData()) ? "form" : REFUSE)],
])(
  "responds with 403 if the key function returns REFUSE %s, except in shadow mode and for preflights",
  async (_when, key) => {
    const app = (mode: "enforce" | "shadow") =>
      createApp(() => new Response(null), { rules: { test: createRule({ limit: 2, mode }) } }, { key });
    const refused = await app("enforce").fetch("/", post("no form"));
    expect([refused.status, refused.headers.get("Retry-After")]).toEqual([403, null]);
    expect((await app("shadow").fetch("/", post("no form"))).status).toBe(200);
    // The request that follows the preflight may be valid.
    const headers = { "Access-Control-Request-Method": "POST", Origin: "https://other.example" };
    expect((await app("enforce").fetch("/", { method: "OPTIONS", headers })).status).toBe(200);
  },
);

it("gives callbacks the same form data as the handler, and undefined for a body that is not a form", async () => {
  const read: unknown[] = [];
  const entries = (form: FormData | undefined) => form && [...form];
  const app = createApp(
    async (request) => Response.json(entries(await request.formData().catch(() => undefined)) ?? "none"),
    {
      rules: { test: createRule({ limit: 100 }) },
    },
    {
      key: async (_context, { body }) => {
        read.push(entries(await body.formData()) ?? "none");
        return undefined;
      },
    },
  );
  const multipart = new FormData();
  multipart.append("account", "ann");
  const parameters = new URLSearchParams("account=x%C3%A9&account=ann&a");
  const bodies = [
    multipart,
    parameters,
    "account=ann",
    "",
    new Blob(["a=b"], { type: "multipart/form-data" }),
  ];
  const seen: unknown[] = [];
  for (const body of bodies) {
    seen.push(await (await app.fetch("/", post(body))).json());
  }
  expect(read).toEqual(seen);
  expect(seen.map((form) => form !== "none")).toEqual([true, true, false, false, false]);
});

const COST_FROM_BODY = { by: "response-json:usage.total_tokens", hold: 2, max: 50 };

describe("a response with its cost in the body", () => {
  const tokens = { test: createRule({ limit: 100, threshold: 1, cost: COST_FROM_BODY }) };
  const usage = (cost: unknown) => Response.json({ text: "hello", usage: { total_tokens: cost } });

  /** Returns the remaining quota after this response. A second request reads it, and reserves 2 itself. */
  async function getRemainingAfter(
    respond: () => Response,
    options: LimiterOptions = { rules: tokens },
    callbacks?: Callbacks,
  ): Promise<number> {
    let calls = 0;
    const app = createApp(() => (calls++ === 0 ? respond() : new Response(null)), options, callbacks);
    await (await app.fetch()).text();
    return Number(getRemaining(await app.fetch())) + 2;
  }

  it.each([
    [7, 93],
    [0, 100],
    [50, 50],
    [1.5, 98],
  ])("is charged %d", async (cost, expected) => {
    expect(await getRemainingAfter(() => usage(cost))).toBe(expected);
  });

  it.each([51, -1, 50.5, "7", null, undefined])(
    "is charged the maximum for the invalid cost %j, which is logged once",
    async (cost) => {
      const warn = vi.spyOn(console, "warn").mockImplementation(() => undefined);
      expect(await getRemainingAfter(() => usage(cost))).toBe(50);
      const lines = warn.mock.calls
        .map(([line]) => JSON.parse(line))
        .filter(({ event }) => event === "unread-cost");
      expect(lines).toEqual([expect.objectContaining({ rule: "test" })]);
    },
  );

  it("is charged the cost that costAfter computes from the body", async () => {
    const costAfter: Callbacks["costAfter"] = async (_response, _context, { body }) => {
      const { usage } = (await body.json()) as { usage: { input: number; output: number } };
      return usage.input + usage.output;
    };
    const respond = () => Response.json({ usage: { input: 30, output: 12 } });
    const plain = { test: createRule({ limit: 100, threshold: 1 }) };
    expect(await getRemainingAfter(respond, { rules: plain }, { costAfter })).toBe(100 - 42 + 2);
  });
});

describe("a response whose body the limiter reads", () => {
  const tokens = { test: createRule({ limit: 100, threshold: 1, cost: COST_FROM_BODY }) };
  const plain = { test: createRule({ limit: 100, threshold: 1 }) };

  it.each([3, 300])("reaches the client intact with the wrong Content-Length %i", async (length) => {
    const headers = { "Content-Length": String(length) };
    const app = createApp(() => new Response("as long as it is", { headers }), { rules: tokens });
    expect(await (await app.fetch()).text()).toBe("as long as it is");
  });

  it("reaches the client intact if it has empty chunks", async () => {
    const chunks = ["", "a", "", "", "b", ""].map((text) => new TextEncoder().encode(text));
    const body = () =>
      new ReadableStream({
        start(controller) {
          for (const chunk of chunks) {
            controller.enqueue(chunk);
          }
          controller.close();
        },
      });
    const app = createApp(() => new Response(body()), { rules: tokens });
    expect(await (await app.fetch()).text()).toBe("ab");
  });

  it.each<[string, Callbacks["costAfter"], number]>([
    ["reads the response itself", async (response) => response.json(), 99],
    ["returns an invalid cost", () => Number.NaN, 99],
    ["resolves to an invalid cost", async () => -1, 99],
    [
      "reads the body after it has been sent",
      async (_response, _context, { body }) => {
        await scheduler.wait(20);
        return ((await body.json()) as { cost: number }).cost;
      },
      93,
    ],
  ])(
    "reaches the client, and is charged its real cost or else the reserved one, if costAfter %s",
    async (_what, costAfter, expected) => {
      vi.spyOn(console, "error").mockImplementation(() => undefined);
      const app = createApp(
        () => Response.json({ cost: 7 }),
        { rules: plain },
        {
          // The request that reads the remaining quota is free.
          costAfter: (response, context, info) =>
            info.request.url.endsWith("/look") ? 0 : costAfter?.(response, context, info),
        },
      );
      expect(await (await app.fetch()).json()).toEqual({ cost: 7 });
      await vi.waitFor(async () => expect(getRemaining(await app.fetch("/look"))).toBe(String(expected)));
    },
  );
});

describe("an event stream", () => {
  const event = (data: unknown) => new TextEncoder().encode(`data: ${JSON.stringify(data)}\n\n`);
  const streamed = (body: ReadableStream) =>
    new Response(body, { headers: { "Content-Type": "text/event-stream" } });
  const tokens = { test: createRule({ limit: 100, threshold: 1, cost: COST_FROM_BODY }) };

  it("is passed on chunk by chunk with backpressure, and is charged the usage in its last event", async () => {
    let produced = 0;
    const chunkCount = 40;
    const body = new ReadableStream(
      {
        pull(controller) {
          produced += 1;
          controller.enqueue(
            event({ text: "x".repeat(1_000), usage: produced === chunkCount ? { total_tokens: 33 } : null }),
          );
          if (produced === chunkCount) {
            controller.close();
          }
        },
      },
      { highWaterMark: 0 },
    );
    const app = createApp(
      (request) => (request.url.endsWith("/chat") ? streamed(body) : new Response(null)),
      {
        rules: tokens,
      },
    );
    const reader = (await app.fetch("/chat")).body?.getReader() as ReadableStreamDefaultReader<Uint8Array>;
    expect(new TextDecoder().decode((await reader.read()).value)).toContain("data: ");
    // A few chunks are buffered, and the handler produces no more until they are read.
    expect(produced).toBeLessThan(5);
    while (!(await reader.read()).done) {}
    expect(Number(getRemaining(await app.fetch("/")))).toBe(100 - 33 - 2);
  });

  it.each([
    ["the usage reported so far", { usage: { total_tokens: 20 } }, 20],
    ["the reserved cost if no usage was reported", { text: "hello" }, 2],
  ])(
    "that the client cancels is charged %s, and the cancellation reaches the handler",
    async (_what, first, cost) => {
      let onCancel: () => void;
      const cancelled = new Promise<void>((resolve) => {
        onCancel = resolve;
      });
      const body = new ReadableStream({
        start: (controller) => controller.enqueue(event(first)),
        pull: () => new Promise(() => {}),
        cancel: () => onCancel(),
      });
      const app = createApp(
        (request) => (request.url.endsWith("/chat") ? streamed(body) : new Response(null)),
        {
          rules: tokens,
        },
      );
      const reader = (await app.fetch("/chat")).body?.getReader() as ReadableStreamDefaultReader<Uint8Array>;
      await reader.read();
      await reader.cancel();
      await cancelled;
      await vi.waitFor(async () => expect(Number(getRemaining(await app.fetch("/")))).toBe(100 - cost - 2));
    },
  );
});
