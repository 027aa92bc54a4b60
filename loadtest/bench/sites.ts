/** The sites of `workerd/sites.ts` by name. The Worker there reads these types, so this file imports nothing. */

export const FRAMES = { plain: "a plain Worker", hono: "Hono", itty: "itty-router" } as const;
export type Frame = keyof typeof FRAMES;

export const LIMITERS = {
  near: 'ours, "near"',
  default: "ours, default headers",
  created: 'ours, createLimiter with "near"',
  none: "no limiter",
  memory: "hono-rate-limiter, memory store",
  binding: "Cloudflare's binding, as Wrangler runs it",
  free: "a Map in the binding's place",
  upstash: "Upstash's client with its cache",
  object: "one object call each",
} as const;
export type Limiter = keyof typeof LIMITERS;

/** In Hono the binding is called by hono-rate-limiter. */
export const LIMITERS_IN: Readonly<Record<Frame, readonly Limiter[]>> = {
  plain: ["near", "default", "created", "none", "binding", "free", "upstash", "object"],
  hono: ["near", "default", "created", "none", "memory", "binding", "free", "upstash", "object"],
  itty: ["near", "default", "none"],
};
