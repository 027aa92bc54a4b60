/** Which headers turn an imitated preflight into an ordinary request. */
import { expect, it } from "vitest";
import { deploy, type Scope } from "../support/deployment.ts";

const PREFLIGHT = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };

it.each(["Cf-Access-Client-Id", "Cf-Aig-Authorization"])(
  "OPTIONS with %s uses the quota of a rule for that header",
  async (name) => {
    const rules = { api: { match: { path: "/" }, key: [`header:${name}`], limit: 3, window: "month" } };
    const isolate = (await deploy({ rules: rules as never })).startIsolate();
    for (let sent = 0; sent < 3; sent += 1) {
      await isolate.fetch("/", { method: "OPTIONS", headers: { ...PREFLIGHT, [name]: "k1" } });
    }
    expect((await isolate.fetch("/", { method: "POST", headers: { [name]: "k1" } })).status).toBe(429);
  },
);

it("a shadow rule in limitAll does not make a preflight count", async () => {
  const site = await deploy({
    rules: {
      api: { match: false, key: ["header:x-api-key"], missing: "deny", limit: 3, window: "month" },
      other: { match: false, key: ["header:x-edge-node"], mode: "shadow", limit: 100, window: "1m" },
    },
    worker({ createLimiter, rules }: Scope) {
      const limiter = createLimiter({ rules });
      const fetch = async (request: Request) =>
        Response.json((await limiter.limitAll({ api: request, other: request })).success);
      return { limiter, fetch };
    },
  });
  const headers = { ...PREFLIGHT, "X-Edge-Node": "fra7" };
  expect(await (await site.startIsolate().fetch("/", { method: "OPTIONS", headers })).json()).toBe(true);
});
