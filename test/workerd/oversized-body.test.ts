/** A client must not escape a limit by padding its body beyond what the application's functions can read. */
import { describe, expect, it } from "vitest";
import { createLimiter, type LimitResult, toResponse } from "../../presets/library.ts";
import { SMALL_BODY_MAX, type SmallBody } from "../../worker/http/small-body.ts";
import { captureLog } from "./black-box.ts";
import { type App, freshApp, getFetch } from "./fresh-app.ts";

interface Payload {
  readonly account?: string;
  readonly items: readonly unknown[];
}

type BodyFunction<Result> = (body: SmallBody) => Promise<Result>;

interface Functions {
  readonly key?: BodyFunction<string | undefined>;
  readonly cost?: BodyFunction<number>;
  readonly skip?: BodyFunction<boolean>;
  readonly costAfter?: () => number;
}

const RULE = { limit: 2, window: "1h", threshold: 1, deadline: "10s" } as const;
const PADDING = " ".repeat(SMALL_BODY_MAX);

const readPayload = (body: SmallBody) => body.json() as Promise<Payload>;

const create = ({ key, cost, skip, costAfter }: Functions): App =>
  freshApp(
    getFetch(
      createLimiter({ rules: { login: RULE } }).protect(() => new Response("ok"), "login", {
        key: key && ((_request, { body }) => key(body)),
        cost: cost && ((_request, { body }) => cost(body)),
        skip: skip && ((_request, { body }) => skip(body)),
        costAfter,
      }),
    ),
  );

/** Sends the same account three times. */
async function post(app: App, { padding = PADDING, isChunked = false, rotatesIp = false } = {}) {
  const text = JSON.stringify({ account: "ann", items: [1] }) + padding;
  const statuses: number[] = [];
  for (const host of [1, 2, 3]) {
    const response = await app.fetch("/", {
      method: "POST",
      ip: `203.0.113.${rotatesIp ? host : 1}`,
      headers: isChunked ? {} : { "Content-Length": `${text.length}` },
      body: isChunked ? new Blob([text]).stream() : text,
    });
    await response.text();
    statuses.push(response.status);
  }
  return statuses;
}

describe("a body above 64 KiB", () => {
  it.each<[string, NonNullable<Functions["key"]>]>([
    ["returns undefined", async (body) => (await readPayload(body))?.account],
    ["returns an empty string", async (body) => (await readPayload(body))?.account ?? ""],
    ["throws", async (body) => (await readPayload(body)).account],
  ])("is refused if the key function reads it and %s", async (_outcome, key) => {
    const lines = captureLog("error");
    const app = create({ key });
    expect(await post(app, { rotatesIp: true })).toEqual([403, 403, 403]);
    expect(await post(app, { rotatesIp: true, isChunked: true })).toEqual([403, 403, 403]);
    expect(lines.filter(({ problem }) => String(problem).includes("64 KiB"))).toHaveLength(1);
    expect(await post(app, { rotatesIp: true, padding: "" })).toEqual([200, 200, 429]);
  });

  it("is counted by the key that the function returns for it", async () => {
    const app = create({ key: async (body) => (await readPayload(body))?.account ?? "uploads" });
    expect(await post(app, { rotatesIp: true })).toEqual([200, 200, 429]);
  });

  it("is counted by IP address if only another function reads it", async () => {
    const app = create({
      key: async () => undefined,
      skip: async (body) => (await readPayload(body))?.account === "monitor",
      cost: async (body) => (await readPayload(body))?.items.length ?? 1,
    });
    expect(await post(app)).toEqual([200, 200, 429]);
  });

  it("is not skipped by a function that could not read it", async () => {
    const app = create({ skip: async (body) => (await readPayload(body))?.account !== "ann" });
    expect(await post(app)).toEqual([200, 200, 429]);
  });

  const cost = async (body: SmallBody) => (await readPayload(body)).items.length;

  it("is rejected if the cost function reads it and fails, and uses no quota", async () => {
    const app = create({ cost });
    expect(await post(app)).toEqual([413, 413, 413]);
    expect(await post(app, { isChunked: true })).toEqual([413, 413, 413]);
    expect(await post(app, { padding: "" })).toEqual([200, 200, 429]);
  });

  it("gets a rejection that says so, also from toResponse", async () => {
    const limiter = createLimiter({ rules: { login: RULE } });
    for (const onDenied of [undefined, (_request: Request, result: LimitResult) => toResponse(result)]) {
      const worker = limiter.protect(() => new Response("ok"), "login", {
        cost: (_request, { body }) => cost(body),
        onDenied,
      });
      const response = await freshApp(getFetch(worker)).fetch("/", { method: "POST", body: `{}${PADDING}` });
      expect(await response.json()).toMatchObject({
        status: 413,
        detail: "An upload can have at most 65536 bytes.",
      });
    }
  });

  it("is allowed if the cost function fails, but the response sets the final cost", async () => {
    expect(await post(create({ cost, costAfter: () => 1 }))).toEqual([200, 200, 429]);
  });
});

it("a body that breaks off is refused if the key function reads it", async () => {
  const app = create({ key: async (body) => (await readPayload(body))?.account });
  const body = new ReadableStream({
    start: (controller) => controller.enqueue(new TextEncoder().encode('{"account":"ann"}')),
    pull: (controller) => controller.error(new Error("The client has disconnected.")),
  });
  expect((await app.fetch("/", { method: "POST", body })).status).toBe(403);
});
