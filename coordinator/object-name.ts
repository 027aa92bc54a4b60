/**
 * The name of a Durable Object, which determines its role. An object that is woken by an alarm or a WebSocket,
 * or is called by its id, may not be given its name. The runtime of older Wrangler versions, such as 4.60, never gives
 * it. So callers send the name along if the method needs it and the object cannot derive it.
 */
import { REGIONS } from "../shared/places/region.ts";
import { NAME_ROW } from "./kv.ts";
import type { ObjectHost } from "./plugin.ts";

type NamedHost = Pick<ObjectHost, "ctx" | "env" | "name">;

/** A hub recognizes its id among those of the regions. Other objects that need their name store it. */
export const getObjectName = ({ ctx: { id, storage }, env, name }: NamedHost): string | undefined =>
  id.name ??
  name ??
  storage.kv.get<string>(NAME_ROW) ??
  // The namespace is missing if JURISDICTION is invalid.
  REGIONS.find((region) => env.REGION_HUB?.idFromName(region).toString() === id.toString());

/**
 * Returns the name of a hub or collector. Aborts an object that has no name, because it cannot determine its
 * region or rule.
 */
export function requireName(host: NamedHost): string {
  const name = getObjectName(host);
  if (name === undefined) {
    const error =
      "this Durable Object was addressed by its id, but hubs and collectors must be addressed by name";
    console.error(JSON.stringify({ event: "nameless-object", error }));
    // Abort the object. Otherwise a later call by name would reach the same running object, which still would not
    // know its name.
    host.ctx.abort(error);
    throw new Error(error);
  }
  return name;
}

/** Stores the name of a hub or collector, unless it is stored already. */
export function storeName(host: NamedHost): void {
  const name = requireName(host);
  const { kv } = host.ctx.storage;
  if (kv.get(NAME_ROW) !== name) {
    kv.put(NAME_ROW, name);
  }
}
