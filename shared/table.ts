/** True for a TOML table. */
export const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Date);

/**
 * Removes `undefined` fields and keeps the order of the others, because a rule's version is a hash of its fields.
 */
export const omitUndefined = <T extends object>(
  fields: T,
): { [Field in keyof T]?: Exclude<T[Field], undefined> } =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T;
