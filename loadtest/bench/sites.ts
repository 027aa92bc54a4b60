/** The variants of the site in `workerd/sites.ts`. That Worker uses these types, so this file must import nothing. */

export const FRAMEWORKS = { plain: "a plain Worker", hono: "Hono", itty: "itty-router" } as const;
export type Framework = keyof typeof FRAMEWORKS;

export interface SiteCase {
  readonly framework: Framework;
  readonly clients: "quiet" | "busy";
}

/** By the name that `--cases` takes. */
export const SITE_CASES: Readonly<Record<string, SiteCase>> = {
  plain: { framework: "plain", clients: "quiet" },
  "plain-busy": { framework: "plain", clients: "busy" },
  hono: { framework: "hono", clients: "quiet" },
  "hono-busy": { framework: "hono", clients: "busy" },
  itty: { framework: "itty", clients: "quiet" },
};

export const LIMITERS = {
  onecount: "Onecount",
  headers: "Onecount with quota headers on every response",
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
