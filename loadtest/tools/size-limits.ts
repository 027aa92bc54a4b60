/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, just above the measured sizes. Lower them as the code shrinks. */
export const GZIP_KIB_MAX = {
  init: { minified: 192, default: 245 },
  separate: { minified: 148.5, default: 188 },
  client: 9.5,
  proxy: 254,
} as const;
