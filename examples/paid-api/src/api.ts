/** The API that customers pay for. It turns titles into URL slugs, and each title costs one credit. Replace it with your product. */
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { rateLimit } from "onecount/hono";
import { type AccountRoutes, findAccountByKey } from "./accounts.js";
import { limiter } from "./limiter.js";

const TITLES_MAX = 1_000;

const isTitleList = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length >= 1 &&
  value.length <= TITLES_MAX &&
  value.every((title) => typeof title === "string");

const toSlug = (title: string): string => (title.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []).join("-");

export const api = new Hono<AccountRoutes & { Variables: { titles: string[] } }>();

api.use(async (c, next) => {
  const key = /^Bearer +(\S+)$/i.exec(c.req.header("Authorization") ?? "")?.[1];
  const account = key === undefined ? null : await findAccountByKey(c.env.DB, key);
  if (account === null) return c.json({ error: "Unknown API key." }, 401);
  c.set("account", account);
  await next();
});

api.post(
  "/slugs",
  bodyLimit({ maxSize: 1_000_000 }),
  // Validate before the limiter runs. Otherwise customers would pay for invalid requests.
  async (c, next) => {
    const titles = (await c.req.json<{ titles?: unknown } | null>().catch(() => null))?.titles;
    if (!isTitleList(titles)) return c.json({ error: `titles: expected 1 to ${TITLES_MAX} strings.` }, 400);
    c.set("titles", titles);
    await next();
  },
  rateLimit(limiter, "credits", {
    // Count by account, and not by API key. Otherwise a new key would come with a new quota.
    key: (c) => c.get("account").id,
    plan: (c) => c.get("account").plan,
    anchor: (c) => c.get("account").anchor,
    cost: (c) => c.get("titles").length,
  }),
  (c) => c.json({ slugs: c.get("titles").map(toSlug) }),
);
