/** Cases with bans, credits and costs from the response, and a plain Durable Object that decides them. */
import { drawBelow, seededRandom } from "../../../../simulation/tools/random.ts";
import type { Platform } from "../../../../simulation/virtual-platform/platform.ts";
import type { Scope } from "../../support/deployment.ts";

export const CUSTOMERS = ["ann", "bob", "eve"];
const NETWORKS = ["198.51.100", "203.0.113", "192.0.2"];
const KINDS = ["ban", "unban", "ban-network", "unban-network", "buy", "buy"] as const;

export interface Step {
  /** What the operator does first, to this step's customer or network. */
  readonly command: (typeof KINDS)[number] | undefined;
  readonly customer: string;
  /** The first three bytes of an IP address. */
  readonly network: string;
  readonly hasKey: boolean;
  readonly cost: number;
  /** How many equal requests are sent at once. */
  readonly count: number;
  /** The POP of a new isolate, or `undefined` to use the last one again. */
  readonly pop: number | undefined;
}

export interface ShopCase {
  readonly limit: number;
  readonly hasResponseCosts: boolean;
  /** True if the cost is in the JSON body, and the rule has no `hold`. */
  readonly hasDefaultHold: boolean;
  readonly hasSlowStarts: boolean;
  /** With it, the first request has to move a purchase for the bare key to another counter. */
  readonly keyPrefix: string;
  readonly steps: readonly Step[];
}

/** A request reserves this much if its response sets the cost. No response costs more. */
const HOLD = 3;
const PURCHASE = 7;

export function drawShopCase(seed: number): ShopCase {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[drawBelow(random, items.length)] as T;
  const hasResponseCosts = seed % 2 === 0;
  const hasDefaultHold = seed % 4 === 2;
  const steps = Array.from({ length: 24 }, (): Step => {
    const command = random() < 0.5 ? pick(KINDS) : undefined;
    const count = pick([1, 1, 4]);
    return {
      command,
      customer: pick(CUSTOMERS),
      network: pick(NETWORKS),
      hasKey: random() < 0.8,
      // Parallel requests cost what they reserve, so that their order cannot matter.
      cost: hasResponseCosts ? (count > 1 ? HOLD : pick([1, 2, HOLD])) : 1,
      count,
      // A quiet isolate may apply a command one request late.
      pop: command !== undefined || random() < 0.3 ? drawBelow(random, 4) : undefined,
    };
  });
  return {
    // A tenth of the limit has to cover the largest cost. Otherwise the order of parallel requests would matter.
    limit: pick([0, hasDefaultHold ? 10 * HOLD : 6]),
    hasResponseCosts,
    hasDefaultHold,
    hasSlowStarts: random() < 0.5,
    keyPrefix: pick(["", "Bearer "]),
    steps,
  };
}

interface Usage {
  allowed: number;
  rejected: number;
}

export interface Shop {
  fetch(request: Request, env: never, ctx: ExecutionContext): Response | Promise<Response>;
  operate(step: Step): Promise<unknown>;
  getUsage(customer: string): Promise<Usage>;
}

/** @param observe called for each decision */
export type CreateShop = (scope: Scope, testCase: ShopCase, observe: (isAllowed: boolean) => void) => Shop;

export const createOnecountShop: CreateShop = (
  { createLimiter },
  { limit, hasResponseCosts, hasDefaultHold, keyPrefix },
  observe,
) => {
  const limiter = createLimiter({
    plugins: [{ name: "observer", onDecision: ({ allowed }) => observe(allowed) }],
    rules: {
      api: {
        match: { path: "/" },
        key: ["header:authorization"],
        missing: "skip",
        limit,
        window: "month",
        usage: true,
        ...(hasResponseCosts && { cost: { by: "response-header:x-cost", hold: HOLD, max: HOLD } }),
        ...(hasDefaultHold && { cost: { by: "response-json:cost", max: HOLD } }),
      },
    },
  });
  const getFullKey = (customer: string): string => `header:authorization=${keyPrefix}${customer}`;
  const respond = ({ headers }: Request): Response =>
    new Response(hasDefaultHold ? `{"cost":${headers.get("x-cost")}}` : null, { headers });
  return {
    fetch: limiter.protect(respond).fetch as Shop["fetch"],
    operate({ command, customer, network }) {
      if (command === "buy") {
        return limiter.topUp("api", customer, PURCHASE, { carryOver: true });
      }
      if (command === "ban") {
        return limiter.block("api", getFullKey(customer), "24h");
      }
      if (command === "unban") {
        return limiter.unban("api", getFullKey(customer));
      }
      return command === "ban-network"
        ? limiter.block("api", `${network}.0/24`, "24h", { network: true })
        : limiter.unban("api", `${network}.0/24`, { network: true });
    },
    getUsage: (customer) => limiter.usage("api", getFullKey(customer)),
  };
};

/** The state lives outside the instance, because the object hibernates between steps. */
export function createPlainObject({ limit, hasResponseCosts, hasDefaultHold }: ShopCase): unknown {
  const banned = new Set<string>();
  const accounts = new Map(CUSTOMERS.map((name) => [name, { quota: limit, allowed: 0, rejected: 0 }]));
  // A default hold shrinks to the last unit.
  const hold = hasResponseCosts && !hasDefaultHold ? HOLD : 1;
  return class {
    getAccount(customer: string): Usage & { quota: number } {
      return accounts.get(customer) as Usage & { quota: number };
    }

    operate({ command, customer, network }: Step): void {
      const target = command?.endsWith("network") ? network : customer;
      if (command === "buy") {
        this.getAccount(customer).quota += PURCHASE;
      } else if (command?.startsWith("ban")) {
        banned.add(target);
      } else {
        banned.delete(target);
      }
    }

    /** Returns `undefined` if the rule skips the request. */
    take(customer: string | undefined, network: string, cost: number): boolean | undefined {
      if (customer === undefined) {
        return banned.has(network) ? false : undefined;
      }
      const account = this.getAccount(customer);
      const isAllowed =
        !banned.has(network) && !banned.has(customer) && account.allowed + hold <= account.quota;
      if (isAllowed) {
        account.allowed += cost;
      } else {
        account.rejected += hold;
      }
      return isAllowed;
    }
  };
}

export const createPlainShop: CreateShop = ({ env }, { keyPrefix }, observe) => {
  const call = async (method: string, ...args: unknown[]) =>
    (env as Platform["env"]).KEY_OWNER.getByName("key.shop")[method]?.(...args);
  return {
    async fetch({ headers }) {
      const customer = headers.get("authorization")?.slice(keyPrefix.length);
      const network = headers.get("CF-Connecting-IP")?.replace(/\.\d+$/, "");
      const isAllowed = await call("take", customer, network, Number(headers.get("x-cost")));
      if (isAllowed !== undefined) {
        observe(isAllowed === true);
      }
      return new Response(null, { status: isAllowed === false ? 429 : 200 });
    },
    operate: (step) => call("operate", step),
    getUsage: (customer) => call("getAccount", customer) as Promise<Usage>,
  };
};
