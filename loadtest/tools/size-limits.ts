/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, with room for ordinary changes. */
export const GZIP_KIB_MAX = {
  init: { minified: 200, default: 255 },
  separate: { minified: 155, default: 195 },
  client: 11,
  proxy: 265,
} as const;
