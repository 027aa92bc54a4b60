/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces: about 1 KiB above each size. */
export const GZIP_KIB_MAX = {
  init: { minified: 240, default: 296 },
  separate: { minified: 174.5, default: 213 },
  dashboard: { minified: 435.5, default: 510 },
  client: 11,
  proxy: 315.5,
} as const;
