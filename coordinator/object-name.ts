/** The name of a Durable Object, which determines its role. */

const NAME_ROW = "name";

/**
 * Objects that are woken by an alarm or called by their id may not know their name. Those that need it store
 * it.
 */
export const getObjectName = ({ id, storage }: DurableObjectState): string | undefined =>
  id.name ?? storage.kv.get<string>(NAME_ROW);

/**
 * Returns and stores the name of a hub or collector. Aborts an object that has no name, because it cannot
 * determine its region or rule.
 */
export function requireName(ctx: DurableObjectState): string {
  const name = getObjectName(ctx);
  if (name === undefined) {
    const error = "this object was reached by its id: reach hubs and collectors by their names";
    console.error(JSON.stringify({ event: "nameless-object", error }));
    // Otherwise a later call by name would reach the same running object, which still would not know its
    // name.
    ctx.abort(error);
    throw new Error(error);
  }
  if (ctx.storage.kv.get(NAME_ROW) !== name) ctx.storage.kv.put(NAME_ROW, name);
  return name;
}
