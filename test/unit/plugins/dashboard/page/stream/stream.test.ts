/** How the dashboard handles error responses to its request for the live stream. */
import { afterEach, describe, expect, it, vi } from "vitest";
import { openLiveStream, type StreamStatus } from "../../../../../../plugins/dashboard/page/stream/stream.ts";
import { NOT_FOUND_MESSAGE } from "../../../../../../shared/protocol/not-found.ts";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

const problem = (status: number, detail: string): Response =>
  Response.json({ type: "about:blank", status, detail }, { status });

/**
 * Opens the stream against a Worker that returns this response, and resolves to the first status after "connecting".
 */
function getStatus(respond: () => Response): Promise<StreamStatus> {
  vi.stubGlobal("fetch", () => Promise.resolve(respond()));
  return new Promise((resolve) => {
    const stop = openLiveStream({
      url: "http://worker/_onecount/v1/live",
      token: "token",
      onMessage: () => undefined,
      onStatus: (status) => {
        if (status.kind === "connecting") {
          return;
        }
        stop();
        resolve(status);
      },
    });
  });
}

describe("the dashboard's live stream", () => {
  it.each([
    ["the API's generic 404", () => problem(404, NOT_FOUND_MESSAGE)],
    ["the application's own 404 page", () => new Response("<h1>not here</h1>", { status: 404 })],
    ["a 403", () => new Response(null, { status: 403 })],
  ])("treats the token as rejected if the Worker responds with %s", async (_, respond) => {
    expect(await getStatus(respond)).toEqual({ kind: "refused" });
  });

  it("keeps the token, and shows the error, if the selected client's rule no longer exists", async () => {
    const detail = 'found rule "login"; the rules are site';
    expect(await getStatus(() => problem(404, detail))).toMatchObject({ kind: "waiting", why: detail });
  });

  it("shows any other error, and waits to reconnect", async () => {
    expect(await getStatus(() => problem(503, "RULES: found none"))).toMatchObject({
      kind: "waiting",
      why: "RULES: found none",
    });
    expect(await getStatus(() => new Response("oh", { status: 502 }))).toMatchObject({
      kind: "waiting",
      why: "the Worker responded with 502",
    });
  });
});

/** Returns how many streams the page opens in an hour, if each one is cut after this time. */
async function countStreams(lifetimeMs: number): Promise<number> {
  vi.useFakeTimers();
  let streams = 0;
  vi.stubGlobal("fetch", async () => {
    streams += 1;
    const start = (controller: ReadableStreamDefaultController) => {
      const beat = () => controller.enqueue(new TextEncoder().encode('data: {"kind":"beat","at":0}\n\n'));
      const heartbeat = setInterval(beat, 5_000);
      beat();
      setTimeout(() => {
        clearInterval(heartbeat);
        controller.error(new Error("cut"));
      }, lifetimeMs);
    };
    return new Response(new ReadableStream({ start }));
  });
  const stop = openLiveStream({ url: "http://worker/", token: "token", onMessage() {}, onStatus() {} });
  await vi.advanceTimersByTimeAsync(3_600_000);
  stop();
  return streams;
}

it.each([100, 6_000, 20_000, 61_000])(
  "a stream that is always cut after %i ms is opened about once a minute",
  async (lifetimeMs) => {
    const streams = await countStreams(lifetimeMs);
    expect(streams).toBeGreaterThan(30);
    // The first retries are quick, and the shortest later pause is 45 s.
    expect(streams).toBeLessThanOrEqual(7 + 3_600 / 45);
  },
);
