/** The middleware beside Hono's validators and its error handler. */
import { Hono, type MiddlewareHandler } from "hono";
import { HTTPException } from "hono/http-exception";
import { validator } from "hono/validator";
import { describe, expect, it } from "vitest";
import { createLimiter } from "../../presets/core.ts";
import { rateLimit } from "../../presets/hono.ts";
import { SMALL_BODY_MAX, type SmallBody } from "../../worker/http/small-body.ts";
import { captureLog } from "./black-box.ts";
import { type App, freshApp, getFetch } from "./fresh-app.ts";

const create = () =>
  createLimiter({ rules: { guesses: { match: false, limit: 1, window: "1h", deadline: "10s" } } });
const start = (app: Parameters<typeof getFetch>[0]): App => freshApp(getFetch(app));
const ok = (): Response => new Response("ok");

describe("a key function that reads the body", () => {
  const toJson = (email: string): Blob => new Blob([JSON.stringify({ email })], { type: "application/json" });
  const toForm = (email: string): URLSearchParams => new URLSearchParams({ email });
  function toMultipart(email: string): FormData {
    const form = new FormData();
    form.set("email", email);
    return form;
  }
  const readEmail = async (body: SmallBody): Promise<string | undefined> =>
    (await body.formData())?.get("email")?.toString() ??
    ((await body.json()) as { email: string } | undefined)?.email;

  /** Tries one account twice and then another one, each time from a new IP address. */
  async function guess(first: MiddlewareHandler, encode: (email: string) => BodyInit): Promise<number[]> {
    const limit = rateLimit(create(), "guesses", { key: (_c, { body }) => readEmail(body) });
    const app = start(new Hono().post("/", first, limit, ok));
    const statuses: number[] = [];
    for (const [host, email] of ["ann", "ann", "bob"].entries()) {
      statuses.push(
        (await app.fetch("/", { method: "POST", ip: `203.0.113.${host}`, body: encode(email) })).status,
      );
    }
    return statuses;
  }

  it.each<[string, MiddlewareHandler, (email: string) => BodyInit]>([
    ["a JSON validator", validator("json", (value) => value), toJson],
    ["a form validator", validator("form", (value) => value), toMultipart],
    ["formData() of a URL-encoded form", (c, next) => c.req.formData().then(next), toForm],
    ["formData() of a multipart form", (c, next) => c.req.formData().then(next), toMultipart],
  ])("finds the account after %s", async (_name, first, encode) => {
    expect(await guess(first, encode)).toEqual([200, 429, 200]);
  });

  it("is not evaded by padding after a validator", async () => {
    const pad = (email: string): Blob => toJson(email.padEnd(SMALL_BODY_MAX));
    expect(
      await guess(
        validator("json", (value) => value),
        pad,
      ),
    ).toEqual([403, 403, 403]);
  });

  it("is reported once if the body is gone", async () => {
    const lines = captureLog("error");
    expect(await guess((c, next) => c.req.raw.text().then(next), toJson)).toEqual([200, 200, 200]);
    expect(lines).toMatchObject([
      { event: "callback-fault", problem: expect.stringContaining("already read") },
    ]);
  });
});

describe("an HTTPException from onDenied", () => {
  const onDenied = (): never => {
    throw new HTTPException(429, { message: "Slow down" });
  };
  const createApp = () => new Hono().get("/", rateLimit(create(), "guesses", { onDenied }), ok);

  it.each([
    [
      "reaches onError",
      () => createApp().onError(({ message }) => new Response(`${message}!`, { status: 429 })),
      "Slow down!",
    ],
    ["reaches Hono's default error handler", createApp, "Slow down"],
    ["becomes the response outside Hono", () => create().protect(ok, "guesses", { onDenied }), "Slow down"],
  ])("%s, with Retry-After", async (_name, build, text) => {
    const lines = captureLog("error");
    const app = start(build());
    await app.fetch();
    const response = await app.fetch();
    expect([response.status, await response.text()]).toEqual([429, text]);
    expect(response.headers.get("Retry-After")).toMatch(/^\d+$/);
    expect(response.headers.get("Cache-Control")).toBe("no-store");
    expect(lines).toEqual([]);
  });
});
