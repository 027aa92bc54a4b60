/** A Worker whose rules identify clients in different ways. Each rule protects the path of its name. */
import type { Scope } from "./deployment.ts";
import { deployForAllTests, routeByPath } from "./front-ends.ts";

const period = { window: "30d", algorithm: "fixed-window" } as const;

function worker({ createLimiter, load }: Scope) {
  const limiter = createLimiter({
    plugins: [load("api").api],
    rules: {
      api: { ...period, limit: 5, key: ["header:x-api-key"], usage: true },
      large: { ...period, limit: 1_000, key: ["header:x-api-key"] },
      bearer: { ...period, limit: 5, key: ["header:authorization"] },
      plans: { ...period, limit: 5, key: ["header:x-api-key"], limits: { by: "header:x-api-key", acme: 9 } },
      tiers: { ...period, limit: 5, key: ["header:x-api-key"], limits: { pro: 9 } },
      pair: { ...period, limit: 5, key: ["header:x-api-key", "path"] },
      ip: { ...period, limit: 5 },
      forwarded: { ...period, limit: 5 },
      slots: { limit: 1, algorithm: "concurrent", hold_max: "1s" },
    },
  });
  const respond = () => new Response("ok");
  const names = ["api", "large", "bearer", "plans", "tiers", "pair", "ip"] as const;
  const routes = {
    ...Object.fromEntries(names.map((rule) => [rule, limiter.protect(respond, rule)])),
    forwarded: limiter.protect(respond, "forwarded", { key: (request) => request.headers.get("x-real-ip") }),
  };
  return { limiter, fetch: routeByPath(routes) };
}

let keyCount = 0;
export const createKey = (): string => `k${++keyCount}`;
export const createIp = (): string => `10.1.0.${++keyCount}`;

export function deployKeyedWorker() {
  const { at, ...deployment } = deployForAllTests({ worker, env: { KEY_DISPLAY: "plain" } });
  return {
    ...deployment,
    ...at("LHR"),
    /** Sends a request that a rule counts. It goes to another isolate than the operations do. */
    visit: (rule: string, headers: Record<string, string>) => at("CDG").fetch(`/${rule}`, { headers }),
  };
}
