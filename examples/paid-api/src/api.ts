/** The API that customers pay for. Each slug costs one credit, and so does each word of a summary. Replace it with your product. */
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { toResponse } from "onecount";
import { rateLimit } from "onecount/hono";
import { type AccountRoutes, findAccountByKey } from "./accounts.js";
import { limiter } from "./limiter.js";

const TITLES_MAX = 1_000;
const SUMMARY_WORDS_MAX = 100;

const isTitleList = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length >= 1 &&
  value.length <= TITLES_MAX &&
  value.every((title) => typeof title === "string");

const toSlug = (title: string): string => (title.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []).join("-");

/** Returns the words of the first sentence. This stands in for a language model, whose cost is known only afterwards. */
const summarize = async (text: string): Promise<string[]> =>
  (text.split(/(?<=[.!?])\s/, 1)[0]?.match(/\S+/g) ?? []).slice(0, SUMMARY_WORDS_MAX);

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

api.post("/summaries", bodyLimit({ maxSize: 1_000_000 }), async (c) => {
  const text = (await c.req.json<{ text?: unknown } | null>().catch(() => null))?.text;
  if (typeof text !== "string") return c.json({ error: "text: expected a string." }, 400);

  // Reserve the request and its highest cost. If either does not fit, neither is counted.
  const { id, plan, anchor } = c.get("account");
  const reservation = await limiter.reserveAll({
    summaries: id,
    credits: { key: id, cost: SUMMARY_WORDS_MAX, plan, anchor },
  });
  if (!reservation.success) return toResponse(reservation);

  const words = await summarize(text).catch(async (error: unknown) => {
    await reservation.cancel();
    throw error;
  });
  await reservation.settle({ credits: words.length });
  return c.json({ summary: words.join(" ") });
});
