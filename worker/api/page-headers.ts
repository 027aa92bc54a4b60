/** Headers of the live page, of its files, and of the API's answers to it. */

/** Nothing but the page's own files runs, is drawn or is talked to; no other page may frame it. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
  "require-trusted-types-for 'script'; trusted-types 'none'";

const COMMON = {
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "no-referrer",
  // The files have the same names in each release.
  "Cache-Control": "no-cache",
};

/** In the local cluster, where the page has its host and port for itself. Written so, it is left out of the deployed Worker. */
export const CLUSTER_PAGE_HEADERS: Readonly<Record<string, string>> = /* @__PURE__ */ Object.assign(
  {},
  COMMON,
  {
    "Content-Security-Policy": POLICY,
    "Cross-Origin-Opener-Policy": "same-origin",
  },
);

/** Any page may read these answers: they depend on a token, never on the reader's cookies. */
const FOR_ANY_ORIGIN = { "Access-Control-Allow-Origin": "*" };

/**
 * On the site's own host. In a sandbox the page has an origin that no other document has: scripts of the site reach
 * neither its memory nor, with a service worker, its calls. Its own files and the API are foreign to it in return.
 * (A browser refuses a sandboxed page with a Cross-Origin-Opener-Policy.)
 */
export const PAGE_HEADERS: Readonly<Record<string, string>> = {
  ...COMMON,
  ...FOR_ANY_ORIGIN,
  "Content-Security-Policy": `${POLICY}; sandbox allow-scripts allow-forms`,
};

/** Of the API's answers, so that the page may read them. */
export const API_HEADERS: Readonly<Record<string, string>> = FOR_ANY_ORIGIN;

/** The answer to a preflight: the page may call the API. */
export const PREFLIGHT_HEADERS: Readonly<Record<string, string>> = {
  ...FOR_ANY_ORIGIN,
  "Access-Control-Allow-Methods": "GET, PUT, DELETE",
  "Access-Control-Allow-Headers": "Authorization",
  "Access-Control-Max-Age": "7200",
};
