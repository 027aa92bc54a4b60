/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, with room for ordinary changes. */
export const GZIP_KIB_MAX = {
  init: { minified: 230, default: 291 },
  separate: { minified: 165, default: 206 },
  dashboard: { minified: 419, default: 501 },
  client: 11,
  proxy: 298,
} as const;
