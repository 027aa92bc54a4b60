/** A budget whose cost is in a JSON response, under a rule without `cost.hold`. */
import { env } from "cloudflare:workers";
import { describe, expect, it } from "vitest";
import { createLimiter } from "../../presets/library.ts";
import { freshApp, getFetch } from "./fresh-app.ts";

const MAX = 8_000;

/** `/?tokens=5` reports that usage. Without the parameter, the reply never gets to its usage. */
function respond({ url }: Request): Response {
  const tokens = new URL(url).searchParams.get("tokens");
  return tokens === null
    ? new Response(new ReadableStream())
    : Response.json({ usage: { total_tokens: Number(tokens) } });
}

async function createApp(plan: "free" | "pro" | "prepaid") {
  const tokens = {
    match: { path: "/" },
    limit: 1_000,
    limits: { prepaid: 0, pro: 100_000 },
    window: "month",
    deadline: "10s",
    cost: { by: "response-json:usage.total_tokens", max: MAX },
  } as const;
  const variables = { RULES: undefined, KEY_SECRET: crypto.randomUUID() };
  const limiter = createLimiter({ env: { ...env, ...variables }, rules: { tokens } });
  if (plan === "prepaid") {
    await limiter.topUp("tokens", "ann", 20_000, { carryOver: true, plan });
  }
  return freshApp(getFetch(limiter.protect(respond, { key: () => "ann", plan: () => plan })), variables);
}

describe.each([
  ["free", 10],
  ["pro", 13],
  ["prepaid", 3],
] as const)("under the plan %s", (plan, allowed) => {
  it(`allows only ${allowed} requests that end before their usage`, async () => {
    const app = await createApp(plan);
    const statuses: number[] = [];
    while (statuses.length <= allowed) {
      const response = await app.fetch();
      await response.body?.cancel();
      statuses.push(response.status);
    }
    expect(statuses).toEqual([...Array(allowed).fill(200), 429]);
  });

  it("lets a client spend its last unit", async () => {
    const app = await createApp(plan);
    const send = async (tokens: number): Promise<number> => {
      const response = await app.fetch(`/?tokens=${tokens}`);
      await response.text();
      return response.status;
    };

    const quota = { free: 1_000, pro: 100_000, prepaid: 20_000 }[plan];
    for (let left = quota - 1; left > 0; left -= MAX) {
      expect(await send(Math.min(left, MAX))).toBe(200);
    }
    expect([await send(1), await send(1)]).toEqual([200, 429]);
  });
});
