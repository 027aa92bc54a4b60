/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, with room for ordinary changes. */
export const GZIP_KIB_MAX = {
  init: { minified: 225, default: 288 },
  separate: { minified: 170, default: 214 },
  dashboard: { minified: 419, default: 503 },
  client: 11,
  proxy: 298,
} as const;
