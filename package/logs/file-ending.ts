/** Tells the files that a page loads from other requests. Documents and archives are no such files: people ask for them one by one. */

const ENDING =
  /\.(css|m?js|map|wasm|png|jpe?g|gif|webp|avif|svg|ico|woff2?|ttf|otf|eot|mp[34]|webm|m4s|webmanifest)$/i;

/** `js` for `/assets/app.js`; `undefined` for a path that is no file's. */
export const fileEnding = (path: string): string | undefined => ENDING.exec(path)?.[1]?.toLowerCase();
