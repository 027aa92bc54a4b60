/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces, just above the measured sizes. Lower them as the code shrinks. */
export const GZIP_KIB_MAX = {
  init: { minified: 180, default: 229 },
  separate: { minified: 137, default: 173 },
  proxy: 236,
} as const;
