/** Gzipped sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The limits that `npm run bundle` enforces: about 1 KiB above each size. */
export const GZIP_KIB_MAX = {
  init: { minified: 240, default: 296.3 },
  separate: { minified: 173.7, default: 212.5 },
  dashboard: { minified: 435.2, default: 509.8 },
  client: 10.9,
  proxy: 316.5,
} as const;
