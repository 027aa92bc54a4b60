/** The variants of the site in `workerd/sites.ts`. That Worker uses these types, so this file must import nothing. */

export const FRAMEWORKS = { plain: "a plain Worker", hono: "Hono", itty: "itty-router" } as const;
export type Framework = keyof typeof FRAMEWORKS;

export interface SiteCase {
  readonly framework: Framework;
  readonly clients: "quiet" | "busy" | "leased" | "rejected";
  /** Onecount comes first. The default is all limiters of the framework. */
  readonly limiters?: readonly Limiter[];
}

const LOCAL: readonly Limiter[] = ["onecount", "none", "memory", "free"];

/** By the name that `--cases` takes. */
export const SITE_CASES: Readonly<Record<string, SiteCase>> = {
  plain: { framework: "plain", clients: "quiet" },
  "plain-busy": { framework: "plain", clients: "busy" },
  hono: { framework: "hono", clients: "quiet" },
  "hono-busy": { framework: "hono", clients: "busy" },
  "hono-samples": {
    framework: "hono",
    clients: "quiet",
    limiters: ["onecount", "unsampled", "none", "memory"],
  },
  "hono-leased": { framework: "hono", clients: "leased", limiters: LOCAL },
  "hono-rejected": { framework: "hono", clients: "rejected", limiters: LOCAL },
  "hono-calls": { framework: "hono", clients: "quiet", limiters: ["call", "call-bindings", "none", "free"] },
  "hono-exact": { framework: "hono", clients: "busy", limiters: ["exact", "none", "object"] },
  itty: { framework: "itty", clients: "quiet" },
};

export const FURTHER_BINDINGS = 100;

export const LIMITERS = {
  onecount: "Onecount",
  headers: "Onecount with quota headers on every response",
  unsampled: "Onecount without samples",
  call: "Onecount's limit()",
  "call-bindings": "Onecount's limit() with 100 further bindings",
  exact: "Onecount under an exact rule without leases",
  none: "no limiter",
  memory: "hono-rate-limiter, memory store",
  binding: "Cloudflare's binding, as Wrangler emulates it",
  free: "a Map in each isolate",
  upstash: "Upstash's client with its cache",
  object: "one Durable Object call per request",
} as const;
export type Limiter = keyof typeof LIMITERS;

/** In Hono the binding is called by hono-rate-limiter. */
export const LIMITERS_BY_FRAMEWORK: Readonly<Record<Framework, readonly Limiter[]>> = {
  plain: ["onecount", "headers", "none", "binding", "free", "upstash", "object"],
  hono: ["onecount", "headers", "none", "memory", "binding", "free", "upstash", "object"],
  itty: ["onecount", "headers", "none"],
};
