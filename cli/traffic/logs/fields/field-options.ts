/** The command-line options that name a log's fields: `--client visitor --fields time=when,path=page`. */
import { quote } from "../../../../shared/quote.ts";
import type { TrustedProxies } from "../../../../shared/request/proxies.ts";
import { fail } from "../../../terminal/run.ts";
import { FIELDS, type Field } from "./field-names.ts";

export interface FieldOptions {
  /**
   * The name of the field that holds the client. For formats without field names, it is `first` or `last`.
   */
  readonly client?: string;
  /** Maps each field to its name in the log. */
  readonly fields?: Readonly<Record<string, string>>;
  /** The trusted proxies of the Worker whose rules are being evaluated. */
  readonly proxies?: TrustedProxies | undefined;
}

/** Returns the log's name for each overridden field. Exits if a field is unknown or a name is empty. */
export function resolveFieldOverrides({
  client,
  fields = {},
}: FieldOptions): Readonly<Partial<Record<Field, string>>> {
  const allowed = Object.keys(FIELDS).filter((field) => field !== "line");
  for (const [field, name] of Object.entries(fields)) {
    if (!allowed.includes(field)) {
      fail(`--fields ${quote(`${field}=${name}`)}: expected one of ${allowed.join(", ")}`);
    }
    if (name === "") {
      fail(`--fields ${quote(`${field}=`)}: expected the field's name in the log after =`);
    }
  }
  if (client === "") {
    fail('--client "": expected the name of a field, such as x-forwarded-for');
  }
  return { ...fields, ...(client !== undefined && { client }) };
}
