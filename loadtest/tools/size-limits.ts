/** Compressed sizes in KiB, as Wrangler reports them. An isolate fetches and parses its whole bundle before its first request. */

/** The targets for the project that `init` makes, with Wrangler's defaults. */
export const GZIP_KIB_TARGETS = { init: 100, separate: 70 } as const;
