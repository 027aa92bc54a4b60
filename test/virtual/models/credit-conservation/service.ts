/** Draws a customer's purchases and requests, and checks that it is served exactly while it has quota or credits. */
import { expect } from "vitest";
import { sumLots } from "../../../../shared/owner/credits/balance.ts";
import { drawBelow, seededRandom } from "../../../../simulation/tools/random.ts";
import { deployShop } from "../../support/credit-shop.ts";
import { DAY, MINUTE, SECOND } from "../../support/deployment.ts";
import { readHoldings } from "./holdings.ts";

const QUOTA = 4;
const PLAN = { plan: "pro" };
const PREFLIGHT = { method: "OPTIONS", headers: { "access-control-request-method": "GET" } };

/** The key in calls, and the headers of the requests that have the same counter. */
const CUSTOMERS = [
  ["k1", { "x-user": "k1" }],
  ["header:authorization=k1", { authorization: "k1" }],
  ["header:authorization=Bearer k1", { authorization: "Bearer k1" }],
] as const;

export async function runServiceTrial(seed: number, steps: number): Promise<void> {
  const random = seededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[drawBelow(random, items.length)] as Item;
  const [key, headers] = CUSTOMERS[seed % CUSTOMERS.length] ?? CUSTOMERS[0];
  const shop = await deployShop({
    seed,
    worker: ({ createLimiter, load, sleep }) => {
      const api = { window: "day", limit: 0, limits: { pro: QUOTA }, key: ["header:authorization"] } as const;
      const limiter = createLimiter({ rules: { api }, plugins: [load("api").api] });
      const { fetch } = limiter.protect(() => new Response("ok"), "api", {
        ...(key === "k1" && { key: (request: Request) => request.headers.get("x-user") ?? undefined }),
        async plan(_, { request: { url } }) {
          if (url.endsWith("throws")) {
            throw new Error("database");
          }
          if (url.endsWith("slow")) {
            await sleep(1_200);
          }
          return "pro";
        },
      });
      return { limiter, fetch };
    },
  });
  const { site, code, binding, http, fetch, buy } = shop;
  const call = { rule: "api", key, ...PLAN };
  let [quota, credits, payments, isPlanKnown] = [QUOTA, 0, 0, false];
  const entryPoints: Record<string, () => Promise<boolean>> = {
    limit: async () => (await code("limit", "api", key, PLAN)).success,
    limitAll: async () => (await code("limitAll", { api: { key, ...PLAN } })).success,
    binding: async () => (await binding("limit", call)).success,
    http: async () => (await http("limit", call)).decision.success,
    async reserve() {
      const { success, receipt } = await code("reserve", "api", key, PLAN);
      return success && code("settle", receipt);
    },
    browser: async () => (await fetch("/", PREFLIGHT)).ok && (await fetch("/", { headers })).ok,
    failure: async () => (await fetch(isPlanKnown ? pick(["/throws", "/slow"]) : "/", { headers })).ok,
  };
  const events: Record<string, () => Promise<unknown>> = {
    buy() {
      credits += 3;
      return buy("k1", 3, { idempotencyKey: `payment-${payments++}` });
    },
    repeat: async () =>
      payments > 0 && buy("k1", 3, { idempotencyKey: `payment-${drawBelow(random, payments)}` }),
    async wait() {
      const ms = pick([MINUTE, MINUTE, DAY]);
      if (ms === DAY) {
        [quota, isPlanKnown] = [QUOTA, quota < QUOTA];
      }
      await site.advance(ms);
      if (pick([true, false])) {
        await site.redeploy();
      }
    },
  };
  const names = [...Object.keys(entryPoints), ...Object.keys(events)];
  const history: string[] = [key];
  for (let step = 0; step < steps; step += 1) {
    const name = step === 0 && random() < 0.8 ? "buy" : pick(names);
    history.push(name);
    await events[name]?.();
    const isAllowed = await entryPoints[name]?.();
    if (isAllowed !== undefined) {
      expect(isAllowed, history.join()).toBe(quota + credits > 0);
    }
    if (isAllowed && quota > 0) {
      [quota, isPlanKnown] = [quota - 1, true];
    } else if (isAllowed) {
      credits -= 1;
    }
    await site.advance(SECOND);
    expect(sumLots(readHoldings(shop).balance), history.join()).toBe(credits);
  }
}
