/** Recovers a body that a validator or another middleware has read through `c.req`. */
import type { Context } from "hono";

/** Returns `undefined` if Hono has cached nothing. Hono's own conversions lose a form's boundary, so they are not used. */
export function readCachedBody({ req }: Context): Promise<Response> | undefined {
  // Despite their types, most entries are promises. Only older versions of Hono have `json`.
  const { arrayBuffer, blob, text, json, formData } = req.bodyCache;
  const cached: unknown = arrayBuffer ?? blob ?? text ?? formData ?? json?.then(JSON.stringify);
  if (cached === undefined) {
    return undefined;
  }

  const type = req.header("Content-Type") ?? "";
  return Promise.resolve(cached).then((body) =>
    body instanceof FormData
      ? new Response(/^multipart/i.test(type) ? body : new URLSearchParams([...body] as [string, string][]))
      : new Response(body as BodyInit, { headers: { "Content-Type": type } }),
  );
}
