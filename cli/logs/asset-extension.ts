/**
 * Distinguishes the static assets that a page loads from other requests. Documents and archives do not count
 * as assets, because users request them one at a time.
 */

const ASSET_EXTENSION =
  /\.(css|m?js|map|wasm|png|jpe?g|gif|webp|avif|svg|ico|woff2?|ttf|otf|eot|mp[34]|webm|m4s|webmanifest)$/i;

/** Returns `js` for `/assets/app.js`, or `undefined` if the path is not an asset's. */
export const getAssetExtension = (path: string): string | undefined =>
  ASSET_EXTENSION.exec(path)?.[1]?.toLowerCase();
