/** The fields of a rule by path, for tests that must cover all of them. */
import { listFields } from "../../../../shared/rules/parsing/field.ts";
import { RULE_FIELDS } from "../../../../shared/rules/parsing/rule-fields.ts";

/** The dotted paths of a table's fields and of their nested fields. */
type FieldPath<Table> = {
  [Name in keyof Table & string]:
    | Name
    | (Table[Name] extends { readonly fields: infer Nested } ? `${Name}.${FieldPath<Nested>}` : never);
}[keyof Table & string];

/** The dotted path of a field. The fields of `match.not` are listed only under `match`. */
export type Field = Exclude<FieldPath<typeof RULE_FIELDS>, `match.not.${string}`>;

/** A description of each field's valid values, by the field's dotted path. */
export const EXPECTED_VALUES = Object.fromEntries(
  Array.from(listFields(RULE_FIELDS), ([{ expected }, path]) => [path, expected]),
) as Readonly<Record<Field, string>>;
