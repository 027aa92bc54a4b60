/** Response headers for the dashboard, its files, and the API responses that it reads. */

/**
 * The dashboard may load scripts, styles and images only from its own host, and connect only to that host. No
 * other page may frame it.
 */
const CONTENT_SECURITY_POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
  "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
  "require-trusted-types-for 'script'; trusted-types 'none'";

const COMMON_HEADERS = {
  "X-Content-Type-Options": "nosniff",
  "Referrer-Policy": "no-referrer",
  // File names do not change between releases, so browsers must revalidate.
  "Cache-Control": "no-cache",
};

/**
 * For the local cluster, where the dashboard has its own host and port. The `Object.assign` call is marked as
 * pure so that the bundler drops it from the deployed Worker.
 */
export const CLUSTER_PAGE_HEADERS: Readonly<Record<string, string>> = /* @__PURE__ */ Object.assign(
  {},
  COMMON_HEADERS,
  {
    "Content-Security-Policy": CONTENT_SECURITY_POLICY,
    "Cross-Origin-Opener-Policy": "same-origin",
  },
);

/** Any origin may read these responses, because they depend on a bearer token and never on cookies. */
const CORS_HEADERS = { "Access-Control-Allow-Origin": "*" };

/**
 * For a dashboard that shares its host with the user's site. The sandbox gives it an opaque origin, so the
 * site's scripts cannot read its memory, and the site's service worker cannot intercept its requests. In
 * return, its own files and the API are cross-origin to it. There is no Cross-Origin-Opener-Policy, because
 * browsers refuse to load a sandboxed page that has one.
 */
export const PAGE_HEADERS: Readonly<Record<string, string>> = {
  ...COMMON_HEADERS,
  ...CORS_HEADERS,
  "Content-Security-Policy": `${CONTENT_SECURITY_POLICY}; sandbox allow-scripts allow-forms allow-downloads`,
};

/** `vite dev` answers CORS preflights itself, and refuses those of a sandbox. So the dashboard has none there. */
export const VITE_DEV_HEADERS: Readonly<Record<string, string>> = {
  "Content-Security-Policy": CONTENT_SECURITY_POLICY,
};

/** Added to API responses so that the dashboard can read them. */
export const API_HEADERS: Readonly<Record<string, string>> = CORS_HEADERS;

/** The response to a CORS preflight. It lets the dashboard call the API. */
export const PREFLIGHT_HEADERS: Readonly<Record<string, string>> = {
  ...CORS_HEADERS,
  "Access-Control-Allow-Methods": "GET, PUT, DELETE",
  "Access-Control-Allow-Headers": "Authorization",
  "Access-Control-Max-Age": "7200",
};
