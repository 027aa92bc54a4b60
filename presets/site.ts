/**
 * The entry `onecount/site`, for a module that both Wrangler and a full-stack framework bundle. The conditions of
 * `exports` in package.json choose between this file and site-routes.ts, in this order:
 *
 *    edge-light                site-routes.ts    Nuxt's build, and a middleware of Next.js
 *    workerd and browser       this file         Wrangler and Cloudflare's Vite plugin, which bundle the main module
 *    workerd and react-server  this file         vinext, which bundles the main module without the condition browser
 *    production                site-routes.ts    The builds of Next.js and SvelteKit 3
 *    any other                 this file         Node, tests and development servers
 */

export { accuracy } from "../plugins/accuracy/isolate.ts";
export { api } from "../plugins/api/isolate.ts";
export { dashboard } from "../plugins/dashboard/isolate.ts";
export { metrics } from "../plugins/metrics/isolate.ts";
export { usage } from "../plugins/usage/isolate.ts";
export { LimiterError } from "../worker/library/error.ts";
export { toHeaders, toResponse } from "../worker/library/to-response.ts";
export { createLimiter } from "./site/create-limiter.ts";
