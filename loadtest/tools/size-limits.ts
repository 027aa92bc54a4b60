/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, just above the measured sizes. Lower them as the code shrinks. */
export const GZIP_KIB_MAX = {
  init: { minified: 189, default: 240 },
  separate: { minified: 145, default: 182 },
  client: 6,
  proxy: 246,
} as const;
