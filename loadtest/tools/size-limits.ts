/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, just above the measured sizes. Lower them as the code shrinks. */
export const GZIP_KIB_MAX = {
  init: { minified: 170, default: 216 },
  separate: { minified: 130, default: 165 },
  proxy: 223,
} as const;
