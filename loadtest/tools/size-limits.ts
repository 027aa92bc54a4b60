/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, with room for ordinary changes. */
export const GZIP_KIB_MAX = {
  init: { minified: 240, default: 303 },
  separate: { minified: 175, default: 218 },
  dashboard: { minified: 431, default: 516 },
  client: 11,
  proxy: 308,
} as const;
