/** The building blocks for defining a rule field. The fields themselves are in rule-fields.ts. */
import * as v from "valibot";

/** The fields of a rule or of a nested table, by name. */
export type FieldTable = Readonly<Record<string, FieldDefinition>>;

interface FieldOptions {
  /** The nested fields, if the value can be a table. */
  readonly fields?: FieldTable;
  /** Set if the table can also have names that are not in `fields`. */
  readonly allowsOtherNames?: true;
  /**
   * What happens to a deployed rule if this top-level field is invalid; see rule-recovery.ts. Without this
   * option, the field falls back to its default.
   * - `skip-rule`: the field has no safe default, so the whole rule is skipped.
   * - `remove-item`: only the invalid item is removed, because the rest stays useful.
   * - `narrow`: the field is a condition whose default matches everything. An unknown name or an invalid item
   *   of a list is removed. After any other error the whole rule is skipped, because the condition would widen.
   */
  readonly onInvalid?: "skip-rule" | "remove-item" | "narrow";
}

/** A valibot schema with the additional properties that `field` gives it. */
export type FieldDefinition = v.GenericSchema & FieldOptions & { readonly expected: string };

/**
 * Defines a field.
 * @param schema validates the value and fills in the default
 * @param expected describes the valid values. It completes "expected …" in error messages and hover text.
 */
export const field = <S extends v.GenericSchema, const O extends FieldOptions = Record<never, never>>(
  schema: S,
  expected: string,
  options?: O,
) => ({ ...schema, ...options, expected }) as S & O & { readonly expected: string };

/** Defines an optional field whose value is one of a few strings. */
export const choiceField = <const C extends readonly string[]>(
  choices: C,
  defaultChoice: C[number],
  options?: Pick<FieldOptions, "onInvalid">,
) => field(v.optional(v.picklist(choices), defaultChoice), formatChoices(choices), options);

export function formatChoices(values: readonly string[]): string {
  const quoted = values.map((value) => `"${value}"`);
  return quoted.length === 1 ? `${quoted[0]}` : `${quoted.slice(0, -1).join(", ")} or ${quoted.at(-1)}`;
}

/**
 * Returns all fields with their dotted paths, each table before its nested fields. A field that two tables share
 * is listed under its first path.
 */
export function listFields(table: FieldTable): ReadonlyMap<FieldDefinition, string> {
  const paths = new Map<FieldDefinition, string>();
  const visit = (fields: FieldTable, prefix: string): void => {
    for (const [name, definition] of Object.entries(fields)) {
      if (!paths.has(definition)) {
        paths.set(definition, prefix + name);
      }
      visit(definition.fields ?? {}, `${prefix}${name}.`);
    }
  };
  visit(table, "");
  return paths;
}
